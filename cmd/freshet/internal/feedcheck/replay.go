package feedcheck

import (
	"context"
	"fmt"
	"slices"
	"time"

	"freshet/origin/sse"
)

// replaySpan is how many events the origin is asked for again. One could be a current value that every
// connection gets, and many could outlast a short history.
const replaySpan = 3

// A replay is a probe that has resumed after a recent id.
type replay struct {
	*record
	after  string
	wanted []sse.Event // what had followed the id
	// isTentative says that the id is of the opening, which need not be a part of the origin's history.
	isTentative bool

	read    int // entries
	matched int // of wanted, in their order
	surplus int // events with ids before the first of wanted
}

// probeReplay asks each URL for the last events of the watch again.
func (e *examination) probeReplay(ctx context.Context) {
	plan, ok := e.planReplay()
	if !ok {
		return
	}
	ask := func(url int) *replay {
		r := plan
		r.record = e.probe(ctx, url, r.after, replayWait+e.latency(), r.follow)
		return &r
	}
	e.replay = ask(e.url)
	if !e.replay.isComplete() {
		return
	}
	e.others = map[int]*replay{}
	for url := range e.urls() {
		if url != e.url {
			e.others[url] = ask(url)
		}
	}
}

func (e *examination) replays() bool { return e.replay != nil && e.replay.isComplete() }

// probeReach says how far back a replay has worked: after the old id, or else after the first one of the watch.
func (e *examination) probeReach(ctx context.Context) string {
	const format = "Its replay reached back at least %s, to the id %q."
	events := eventsOf(e.watch.entries)
	for _, m := range e.unknown {
		if !m.isOld || len(m.ids()) == 0 {
			continue
		}
		reach := slices.IndexFunc(m.entries, func(got entry) bool { return got.is(events[len(events)-1]) }) + 1
		if reach == 0 && m.isFull() && !e.watch.isFull() {
			reach = len(m.entries) // it has not got to the present
		}
		if reach > e.watch.live { // fewer may be current values
			return fmt.Sprintf(format, plural(reach, "event"), m.ids()[0])
		}
	}
	recent := fmt.Sprintf(format, plural(len(e.replay.wanted), "event"), e.replay.after)
	live := e.watch.entries[len(e.watch.opening()):]
	first := slices.IndexFunc(live, func(got entry) bool { return got.ID != "" })
	if first < 0 {
		return recent
	}
	later := slices.DeleteFunc(eventsOf(live[first+1:]), func(event sse.Event) bool { return event.ID == "" })
	if len(later) <= len(e.replay.wanted) {
		return recent
	}
	age := (time.Since(e.watch.began) - e.watch.latency - live[first].delay).Truncate(time.Second)
	far := replay{after: live[first].ID, wanted: later[:min(len(later), replaySpan)]}
	far.record = e.probe(ctx, e.url, far.after, replayWait+e.latency(), far.follow)
	switch {
	case far.isComplete():
		return fmt.Sprintf(format, fmt.Sprintf("%s and %v", plural(len(later), "event"), age), far.after)
	case far.err != nil:
		return recent
	}
	return fmt.Sprintf("%s It did not reach back %v.", recent, age)
}

// planReplay chooses the id to resume after: if possible, not one in the middle of the opening.
func (e *examination) planReplay() (plan replay, ok bool) {
	entries := e.watch.entries
	openingEnd := len(e.watch.opening())
	for openingEnd > 0 && entries[openingEnd-1].ID == "" {
		openingEnd--
	}
	if plan, ok = planAmong(entries[max(openingEnd-1, 0):]); ok {
		return plan, true
	}
	// The origin may send an id only at times. Events that the feed drops may be heartbeats.
	if later := eventsOf(entries[len(e.watch.opening()):]); openingEnd > 0 && len(e.Items(later)) > 0 {
		return replay{after: entries[openingEnd-1].ID, wanted: later[:min(len(later), replaySpan)]}, true
	}
	plan, ok = planAmong(entries)
	plan.isTentative = true
	return plan, ok
}

// planAmong wants the last events that have ids.
func planAmong(entries []entry) (plan replay, ok bool) {
	withIDs := slices.DeleteFunc(slices.Clone(entries), func(e entry) bool { return e.ID == "" })
	for i := len(withIDs) - 2; i >= 0 && len(plan.wanted) < replaySpan; i-- {
		if withIDs[i+1].isEvent {
			plan.after = withIDs[i].ID
			plan.wanted = slices.Insert(plan.wanted, 0, withIDs[i+1].Event)
		}
	}
	return plan, len(plan.wanted) > 0
}

// follow takes the new entries of the probe, and reports whether its result is known.
func (r *replay) follow(got *record) bool {
	for _, e := range got.entries[r.read:] {
		if !e.isEvent || r.isComplete() {
			continue
		}
		switch {
		case e.is(r.wanted[r.matched]):
			r.matched++
		case r.matched == 0 && e.ID != "":
			r.surplus++
		}
	}
	r.read = len(got.entries)
	return r.isComplete() || got.hasObjected()
}

func (r *replay) isComplete() bool { return r.matched == len(r.wanted) }
