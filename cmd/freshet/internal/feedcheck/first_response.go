package feedcheck

import (
	"fmt"
	"time"

	"freshet/origin"
	"freshet/origin/sse"
)

// judgeFirstResponse has a finding only for a template that would serve its first viewers before the origin's
// replay or values have come.
func (e *examination) judgeFirstResponse() []Finding {
	pause := max(e.pauseBeforeReplay(), e.pauseBeforeValues())
	if e.Feed.Template == "" || pause <= origin.ReplayQuiet || e.isBuffered() {
		return nil
	}
	fact := fmt.Sprintf("Earlier events came after a pause of %v, and a template waits %v for them. "+
		"The first response after a topic opens can be old or empty, without a mark.", pause.Round(time.Millisecond), origin.ReplayQuiet)
	return []Finding{{"first response", Warning, fact, "Make the origin load its replay or values before it sends the header."}}
}

// pauseBeforeReplay returns 0 if there was no replay.
func (e *examination) pauseBeforeReplay() time.Duration {
	if e.replay == nil || !e.replay.isComplete() {
		return 0
	}
	for _, got := range e.replay.entries {
		if got.is(e.replay.wanted[0]) {
			return got.pause
		}
	}
	return 0
}

// pauseBeforeValues returns 0 unless a new connection began with an earlier event.
func (e *examination) pauseBeforeValues() time.Duration {
	if e.Feed.Snapshot != "" { // a template waits for a snapshot
		return 0
	}
	for _, got := range e.fresh.entries {
		// Without an id or a key, it may be a greeting or a heartbeat.
		if !got.isEvent || got.ID == "" && len(keysOf(e.Items([]sse.Event{got.Event}))) == 0 {
			continue
		}
		if e.watch.count(got.Event) != 1 { // it is new, or the origin keeps sending it
			return 0
		}
		return got.pause
	}
	return 0
}

func (r *record) count(event sse.Event) (n int) {
	for _, e := range r.entries {
		if e.is(event) {
			n++
		}
	}
	return n
}
