package feedcheck

import (
	"bytes"
	"fmt"
	"slices"
	"time"
)

// replayQuiet is the pause after which a template takes a replay as over, as in origin.Source.FollowFrom.
const replayQuiet = 30 * time.Millisecond

// judgeFirstResponse has a finding only for a template that would serve its first viewers before the origin's
// replay or values have come.
func (e *examination) judgeFirstResponse() []Finding {
	delay := max(e.replayDelay(), e.valuesDelay())
	if e.Feed.Template == "" || delay <= replayQuiet || e.isBuffered() {
		return nil
	}
	fact := fmt.Sprintf("Earlier events came %v after the response's header, and a template waits %v for them. "+
		"The first response after a topic opens can be old or empty, without a mark.", delay.Round(time.Millisecond), replayQuiet)
	return []Finding{{"first response", Warning, fact, "Make the origin load its replay or values before it sends the header."}}
}

// replayDelay returns how long after the header a replay began, or 0 if there was none.
func (e *examination) replayDelay() time.Duration {
	if e.replay == nil || !e.replay.isComplete() {
		return 0
	}
	return e.replay.firstEvent().delay
}

// valuesDelay returns how long after the header a new connection began with an event that was not new, or 0.
func (e *examination) valuesDelay() time.Duration {
	first := e.fresh.firstEvent()
	isKnown := slices.ContainsFunc(e.watch.entries, func(seen entry) bool {
		return seen.ID == first.ID && bytes.Equal(seen.Data, first.Data)
	})
	if !isKnown || e.Feed.Snapshot != "" { // a template waits for a snapshot
		return 0
	}
	if first.ID == "" && len(keysOf(e.Items(eventsOf([]entry{first})))) == 0 { // it may be a heartbeat
		return 0
	}
	return first.delay
}

// firstEvent returns zero if there is none.
func (r *record) firstEvent() entry {
	for _, e := range r.entries {
		if e.isEvent {
			return e
		}
	}
	return entry{}
}
