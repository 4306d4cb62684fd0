package feedcheck

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/origin"
	"freshet/origin/sse"
)

const (
	// Between the two requests for snapshot_url, the stream is read for a few events, or changeWait.
	changeWait   = 6 * time.Second
	enoughChange = 3
	// storeWait lets an origin store what it has just streamed.
	storeWait = time.Second / 2
)

// A Snapshot is a response of snapshot_url, after the feed's mapping or transform.
type Snapshot struct {
	Items      []sse.Event // with their topics and keys
	Dropped    int         // further items
	WhyDropped string      // the first of them
	Header     http.Header
	Age        time.Duration
	Err        error // why the feed cannot use the response
}

// snapshots has two responses, and what the stream has sent between them.
type snapshots struct {
	first, second Snapshot
	between       *record
	slowest       time.Duration
}

func (e *examination) probeSnapshots(ctx context.Context) {
	s := &snapshots{}
	e.snapshots = s
	load := func() Snapshot {
		began := time.Now()
		defer func() { s.slowest = max(s.slowest, time.Since(began)) }()
		return e.LoadSnapshot(ctx, e.url)
	}
	s.first = load()
	if s.first.Err != nil {
		return
	}
	s.between = e.probe(ctx, e.url, "", changeWait+e.latency(), func(r *record) bool { return r.live >= enoughChange })
	sleep(ctx, storeWait)
	s.second = load()
}

// judgeSnapshots has findings only for a feed with snapshot_url.
func (e *examination) judgeSnapshots() []Finding {
	s := e.snapshots
	if s == nil {
		return nil
	}
	finding := func(v Verdict, fact, advice string) Finding { return Finding{"snapshot_url", v, fact, advice} }
	if err := cmp.Or(s.first.Err, s.second.Err); err != nil {
		return []Finding{finding(Warning,
			fmt.Sprintf("The feed cannot use the response (%v). The state would stay partial.", err),
			"Correct the URL, or snapshot_each, or the limit that is named. freshet feed try shows the items.")}
	}
	response := finding(OK, fmt.Sprintf("It responded with %s in %v.", plural(len(s.second.Items), "item"), s.slowest.Round(time.Millisecond)), "")
	if s.slowest > origin.SnapshotWait {
		response.Verdict, response.Advice = Warning, "Make it respond sooner."
		response.Fact += fmt.Sprintf(" The stream waits %v for it, so pages are marked after each gap until it comes.", origin.SnapshotWait)
	}
	return []Finding{response, e.judgeSnapshotKeys(), e.judgeSnapshotCache()}
}

// judgeSnapshotKeys looks for the keys of the watch in both responses, since a key may end in between. The
// response may have more: the stream sends only those that change.
func (e *examination) judgeSnapshotKeys() Finding {
	finding := func(v Verdict, fact, advice string) Finding { return Finding{"snapshot keys", v, fact, advice} }
	s := e.snapshots
	streamed, listed := keysOf(e.Items(eventsOf(e.watch.entries))), keysOf(slices.Concat(s.first.Items, s.second.Items))
	missing := maps.Clone(streamed)
	maps.DeleteFunc(missing, func(key topicKey, _ bool) bool { return listed[key] })
	const adviseSame = "Make the mapping give the response's items the same topics and keys as the stream's; see snapshot_each."
	switch {
	case s.second.Dropped > 0:
		return finding(Warning, fmt.Sprintf("The feed drops %s of the response (%s).", plural(s.second.Dropped, "item"), s.second.WhyDropped),
			"Unless that is intended, correct the mapping. freshet feed try shows each reason.")
	case len(streamed) == 0:
		return finding(Unknown, "The stream has had no key to compare.", adviseLonger)
	case len(listed) == 0:
		return finding(Warning, fmt.Sprintf("The response is empty, and the stream has had %s. After a gap the feed would remove them all.",
			plural(len(streamed), "key")), "Make the response list every current value.")
	case len(missing) == len(streamed):
		return finding(Warning, fmt.Sprintf("The keys do not match: the stream has %s, and the response has %s. After a gap the feed would remove the stream's.",
			example(streamed), example(listed)), adviseSame)
	case len(missing) > 0:
		return finding(Warning, fmt.Sprintf("The response lacks %d of the stream's %s, such as %s. After a gap the feed would remove those.",
			len(missing), plural(len(streamed), "key"), example(missing)), "Unless they have ended, make the response list them, on one page.")
	}
	return finding(OK, fmt.Sprintf("The response has every key seen in the stream (%d).", len(streamed)), "")
}

// example names the first of some keys.
func example(keys map[topicKey]bool) string {
	first := slices.MinFunc(slices.Collect(maps.Keys(keys)), func(a, b topicKey) int {
		return cmp.Or(strings.Compare(a.topic, b.topic), strings.Compare(a.key, b.key))
	})
	return fmt.Sprintf("%q in %s", first.key, first.topic)
}

var (
	cacheHit      = regexp.MustCompile(`(?i)(\b|_)(hit|stale|updating)\b`)
	cacheLifetime = regexp.MustCompile(`(?i)\b(s-maxage|max-age)="?0*[1-9][0-9]{0,9}`)
	cacheBan      = regexp.MustCompile(`(?i)\b(no-store|no-cache|private)\b`)
)

// cacheEvidence returns the header by which a response came from a cache; "" = none.
func (s *Snapshot) cacheEvidence() string {
	if s.Age > 0 {
		return fmt.Sprintf("Age: %.0f", s.Age.Seconds())
	}
	for _, name := range []string{"Cache-Status", "CF-Cache-Status", "X-Cache", "X-Cache-Status"} {
		if hit := cacheHit.FindStringSubmatch(s.Header.Get(name)); hit != nil {
			return name + ": " + hit[2]
		}
	}
	return ""
}

func (e *examination) judgeSnapshotCache() Finding {
	finding := func(v Verdict, fact, advice string) Finding { return Finding{"snapshot cache", v, fact, advice} }
	const risk = " After a gap, pages could show old values without a mark, or stay marked."
	const advice = "Let the feed bypass the cache, or respond with Cache-Control: no-store."
	s := e.snapshots
	evidence := cmp.Or(s.second.cacheEvidence(), s.first.cacheEvidence())
	control := strings.Join(s.second.Header.Values("Cache-Control"), ",")
	changed, followed := e.countFollowedChanges()
	switch {
	case evidence != "":
		return finding(Warning, fmt.Sprintf("The response is cached (%s), although the request says no-cache.", evidence)+risk, advice)
	case changed > 0 && followed == 0:
		return finding(Warning, fmt.Sprintf("The response seems cached: the stream changed %s between two requests, and it did not.",
			plural(changed, "key"))+risk, advice)
	case changed > 0:
		return finding(OK, "The response followed the stream's changes.", "")
	case cacheLifetime.MatchString(control) && !cacheBan.MatchString(control):
		return finding(Warning, fmt.Sprintf("The response may be cached (%s).", cacheLifetime.FindString(control))+risk, advice)
	}
	return finding(Unknown, "No header shows a cache, but no value changed between two requests.", adviseLonger)
}

// countFollowedChanges returns how many listed keys the stream has changed between the two responses, and in how
// many of those the responses differ. A response's values need not have the form of the stream's.
func (e *examination) countFollowedChanges() (changed, followed int) {
	s := e.snapshots
	opening := len(s.between.opening())
	earlier := slices.Concat(e.watch.entries, e.fresh.entries, s.between.entries[:opening])
	before := valuesOf(e.Items(eventsOf(earlier)))
	after := valuesOf(e.Items(eventsOf(slices.Concat(earlier, s.between.entries[opening:]))))
	first, second := valuesOf(s.first.Items), valuesOf(s.second.Items)
	for key, value := range after {
		if bytes.Equal(value, before[key]) || second[key] == nil {
			continue
		}
		changed++
		if !bytes.Equal(first[key], second[key]) {
			followed++
		}
	}
	return changed, followed
}

// valuesOf returns each key's last value.
func valuesOf(items []sse.Event) map[topicKey][]byte {
	values := map[topicKey][]byte{}
	for _, item := range items {
		values[topicKey{item.Topic, item.Key}] = item.Data
	}
	return values
}

// lacksReplay reports whether the feed is known to miss events at each reconnect.
func (e *examination) lacksReplay() bool {
	if e.HasCursor {
		return false
	}
	return !e.resumes() || e.hasNoIDs() || !e.replays() && e.judgeReplay().Verdict != Unknown
}

func (e *examination) maySetSnapshotURL() bool {
	return e.Feed.Template == "" && e.Feed.Updates != config.UpdatesMerge
}

// judgeMarks has a finding only for a keyed feed that has nothing to make its state whole after a gap.
func (e *examination) judgeMarks() []Finding {
	if e.Feed.SnapshotURL != "" || !e.lacksReplay() {
		return nil
	}
	events := eventsOf(e.watch.entries)
	isKeyed := e.Feed.EventKey != "" || len(keysOf(e.Items(events))) > 0
	if !isKeyed || e.HasSnapshot(events) {
		return nil
	}
	advice := "Make each connection begin with a snapshot, and set snapshot."
	if e.maySetSnapshotURL() {
		advice = "Set snapshot_url to a URL that lists all current values. Or make each connection begin with a snapshot, and set snapshot."
	}
	return []Finding{{"marks", Warning, "Without a replay or a snapshot, a gap marks the state as partial until every key has been sent again. " +
		"For a key that has ended, such as a finished match, the mark may never clear.", advice}}
}
