package feedcheck

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"freshet/origin"
	"freshet/origin/sse"
)

type topicKey struct{ topic, key string }

// keysOf returns the keys that have a value after some events.
func keysOf(items []sse.Event) map[topicKey]bool {
	keys := map[topicKey]bool{}
	for _, e := range items {
		if e.Remove {
			delete(keys, topicKey{e.Topic, e.Key})
		} else if e.Key != "" {
			keys[topicKey{e.Topic, e.Key}] = true
		}
	}
	return keys
}

// countMissing returns how many keys get no value from some entries.
func (e *examination) countMissing(keys map[topicKey]bool, entries []entry) (missing int) {
	sent := keysOf(e.Items(eventsOf(entries)))
	for key := range keys {
		if !sent[key] {
			missing++
		}
	}
	return missing
}

// beforeLiveEvents returns the entries of the new connection that came too soon for live events to have
// brought so many keys.
func (e *examination) beforeLiveEvents(keys int) []entry {
	const margin = 100 // so chance misleads once in a hundred checks at most
	interval := e.watch.lasted / time.Duration(max(e.watch.live, 1))
	limit := interval * time.Duration(keys) / margin
	return slices.DeleteFunc(slices.Clone(e.fresh.entries), func(e entry) bool { return e.delay > limit })
}

// judgeValues compares the keys of the watch with those at the start of a new connection.
func (e *examination) judgeValues() Finding {
	finding := func(v Verdict, fact, advice string) Finding { return Finding{"current values", v, fact, advice} }
	watched, opening := e.Items(eventsOf(e.watch.entries)), e.Items(eventsOf(e.fresh.opening()))
	known := keysOf(watched)
	missing := e.countMissing(known, e.fresh.entries)
	advice := "Make the origin send its newest id and all current values when a connection begins without a usable id."
	if e.maySetSnapshotURL() {
		advice += " Or set snapshot_url."
	}
	switch {
	case e.Feed.SnapshotURL != "":
		return finding(OK, "The feed loads them from snapshot_url.", "")
	case e.fresh.err != nil && e.fresh.responses == 0:
		return finding(Unknown, fmt.Sprintf("On a new connection, the origin %s.", describe(e.fresh)), "Check again.")
	case len(watched) == 0 && len(eventsOf(e.watch.entries)) > 0:
		return finding(Unknown, "The feed's settings drop all events that came.", "See why with freshet feed try.")
	case len(watched) == 0:
		return finding(Unknown, "No event came, so the origin may have no values.", adviseLonger)
	case len(known) == 0:
		return finding(OK, fmt.Sprintf("The events have no keys. A new connection began with %s.", plural(len(opening), "event")), "")
	case missing == 0 && e.countMissing(known, e.beforeLiveEvents(len(known))) > 0:
		return finding(Unknown, "The keys change too often to tell current values from new ones.", advice)
	case missing == 0:
		return finding(OK, fmt.Sprintf("A new connection began with a value for every key seen (%d).", len(known)), "")
	case e.isBuffered():
		return finding(Unknown, "The start of a new connection may have been held back.", adviseUnbuffered)
	}
	return finding(Warning, fmt.Sprintf(
		"A new connection lacked %d of %s. A new feed has no value for a key until it changes, and after a gap the state stays partial for as long.",
		missing, plural(len(known), "key")), advice)
}

func (e *examination) judgeSilence() Finding {
	finding := func(v Verdict, fact, advice string) Finding { return Finding{"silence", v, fact, advice} }
	p, feed := &e.watch.pulse, &e.Feed
	fact := fmt.Sprintf("The longest silence was %v, and idle_timeout is %v.", round(p.silence), feed.Idle)
	const heartbeat = "Make the origin send a comment line every 15 seconds"
	switch {
	case p.silence >= feed.Idle:
		return finding(Warning, fact+" The feed would reconnect, and count as down.",
			fmt.Sprintf("%s, or set idle_timeout: %v or more, above its longest pause.", heartbeat, twice(p.silence)))
	case feed.EventTimeout > 0 && p.eventPause >= feed.EventTimeout:
		return finding(Warning, fmt.Sprintf("No event came for %v, and event_timeout is %v. The feed would count as down.", round(p.eventPause), feed.EventTimeout),
			fmt.Sprintf("Set event_timeout: %v or more, above the longest pause between events.", twice(p.eventPause)))
	case e.watch.emptyEnds > 1:
		return finding(Warning, fmt.Sprintf("%d responses ended soon, without an event. The feed would back off, and count as down.", e.watch.emptyEnds),
			fmt.Sprintf("Make the origin hold a request for at least %v when it has no event.", origin.LastingTime))
	case e.watch.err != nil:
		return finding(Warning, fmt.Sprintf("The stream ended within %v, and the next request failed (%v).", round(e.watch.lasted), e.watch.err),
			"Make the origin keep its stream open, or accept the next request.")
	case p.comments > 0 && feed.EventTimeout == 0:
		return finding(OK, fact+" The origin sends heartbeats.", "Set event_timeout to notice when only heartbeats come.")
	case p.comments > 0:
		return finding(OK, fact+" The origin sends heartbeats.", "")
	}
	return finding(Unknown, fact+" No heartbeat came, so the origin may be silent for longer when it has no events.",
		heartbeat+", if it does not.")
}

// twice returns a timeout for a pause.
func twice(pause time.Duration) time.Duration { return (2 * pause).Truncate(time.Second) + time.Second }

// isBuffered reports whether something between the origin's code and the relay holds events back.
func (e *examination) isBuffered() bool {
	const stallsByChance = 1 // a lost packet can cause one
	p := &e.watch.pulse
	onlyLargeBursts := p.bursts > 0 && p.largeBursts == p.bursts
	return p.stalls > stallsByChance || onlyLargeBursts && (p.stalls > 0 || e.watch.isGzip)
}

func (e *examination) judgeBuffering() Finding {
	finding := func(v Verdict, fact, advice string) Finding { return Finding{"buffering", v, fact, advice} }
	p := &e.watch.pulse
	switch {
	case e.isBuffered():
		return finding(Warning, fmt.Sprintf("The events look buffered. They came in bursts, up to %v apart, and are late without a mark.", round(p.eventPause)),
			e.adviseFlushing())
	case e.watch.responses == 0:
		return finding(Unknown, "Not even the response's header came. The origin may send it only with the first bytes, or a proxy such as nginx may be holding it back.", e.adviseFlushing())
	case e.watch.live == 0 && e.watch.isGzip && p.comments == 0:
		return finding(Unknown, "The response is compressed, and no event came after its start. A compressor may be holding them back.",
			e.adviseFlushing())
	case e.watch.live == 0 && p.comments == 0:
		return finding(Unknown, "No event came after the start of the stream.", adviseLonger)
	case p.bursts > 0 && p.largeBursts == p.bursts:
		return finding(Unknown, fmt.Sprintf("The events came in large bursts, up to %v apart. They look buffered, unless the origin makes them in batches.", round(p.eventPause)),
			e.adviseFlushing())
	}
	return finding(OK, "The stream came in small pieces, or without pauses.", "")
}

func (e *examination) adviseFlushing() string {
	if !e.watch.isGzip {
		return "Make the origin flush after each event, and send X-Accel-Buffering: no, or turn off buffering in its proxy."
	}
	for name, value := range e.Feed.Headers {
		if strings.EqualFold(name, "Accept-Encoding") && strings.Contains(strings.ToLower(value), "gzip") {
			return "Remove Accept-Encoding from headers, or make the origin flush its compressor after each event."
		}
	}
	return "Make the origin flush its compressor after each event, or not compress text/event-stream."
}
