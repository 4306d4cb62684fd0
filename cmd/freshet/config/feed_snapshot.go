package config

import "reflect"

// checkSnapshotURL checks what goes with snapshot_url. Where it leads is checked when the feed is opened.
func (l *loader) checkSnapshotURL(path string, f *Feed) {
	switch {
	case f.SnapshotEach == "":
	case f.SnapshotURL == "":
		l.complain(path+".snapshot_each", "needs snapshot_url: it is the path to the items of that response")
	case f.Transform != "":
		l.complain(path+".snapshot_each", "cannot be combined with transform: test $url to recognize the response")
	}
	if reason := f.snapshotURLRefusal(); f.SnapshotURL != "" && reason != "" {
		l.complain(path+".snapshot_url", reason)
	}
}

// snapshotURLRefusal says why the feed cannot have a snapshot_url; "" = it can.
func (f *Feed) snapshotURLRefusal() string {
	switch {
	case f.Kind() == NATS || f.Kind() == Redis:
		return "is for feeds over HTTP or WebSocket only, not for Redis or NATS"
	case f.Poll != 0:
		return "cannot be combined with poll: each response of a poll is the whole state already"
	case f.Template != "":
		return "cannot be combined with template: it would need a URL for each topic"
	case !reflect.DeepEqual(f.Demand, Demand{}):
		return "cannot be combined with demand: the response would have keys that are not subscribed, and never updated"
	case f.Updates == UpdatesMerge:
		return "cannot be combined with updates: merge, which takes a key's first item after a gap for a whole value; use a transform"
	case f.Transform != "":
		return ""
	case f.EventKey == "":
		return "needs event_key or a transform: the items of the response must have keys"
	case f.Prefix != "":
		return `cannot be combined with prefix, since the response names no topics: write topic: "` + f.Prefix + `{FIELD}"`
	}
	return ""
}
