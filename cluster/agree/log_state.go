package agree

import (
	"cmp"
	"slices"
	"time"

	"freshet/ringbuf"
)

// The state, the newest event of each key, is kept longer than other events; see
// ringbuf.Checkpoint. A relay that has followed a log without a hole has the right state. A relay
// that begins with a hole, or comes from another branch, gets a copy.

// StateDetail is the part of a ringbuf.Checkpoint that protocol 1 cannot carry in Copy.State.
type StateDetail struct {
	Others  []Entry // removals, and events without a key that follow a snapshot
	Changed []ringbuf.KeySeq
	Horizon ringbuf.Horizon

	LastEvent int64 // see ringbuf.Checkpoint
}

// state returns the value of each key up to a sequence. Only Position, ID, Commit and Body of the
// entries are set.
func (l *Log) state(upTo uint64) []Entry {
	values, _ := l.checkpoint(0, upTo)
	return values
}

// checkpoint returns Copy.State and Copy.Detail up to a sequence, without the events up to after.
func (l *Log) checkpoint(after, upTo uint64) (values []Entry, detail *StateDetail) {
	c := ringbuf.Checkpoint{Horizon: ringbuf.Horizon{Keyed: l.visible, Unkeyed: l.visible, Control: l.visible}}
	if l.ring != nil {
		c = l.ring.CheckpointAfter(ringbuf.CursorAfter(after), ringbuf.CursorAfter(upTo))
	}
	entries := stateEntries(c.Events)
	if len(l.tail) > 0 && l.tail[0].Seq <= upTo {
		entries = l.withTail(entries, &c.Horizon, upTo)
	}
	values, detail = entries[:0], &StateDetail{Changed: c.Changed, Horizon: c.Horizon, LastEvent: c.LastEvent}
	for _, e := range entries {
		if ringbuf.HeaderOf(e.Body).Op != ringbuf.OpSet {
			detail.Others = append(detail.Others, e)
		} else {
			values = append(values, e)
		}
	}
	return values, detail
}

// withTail continues a state and its horizon by the uncommitted entries up to a sequence.
func (l *Log) withTail(entries []Entry, horizon *ringbuf.Horizon, upTo uint64) []Entry {
	state := ringbuf.Compaction[Entry]{Snapshot: horizon.Snapshot}
	for _, e := range entries {
		state.Add(ringbuf.HeaderOf(e.Body).Key, e)
	}
	for _, e := range l.tail {
		if e.Seq > upTo {
			break
		}
		h := ringbuf.HeaderOf(e.Body)
		if horizon.Unkeyed = e.Seq; e.Kind == Gap || h.Op == ringbuf.OpControl {
			horizon.Control = e.Seq
		}
		if h.Reason == ringbuf.GapOrigin {
			horizon.Gap = e.Seq
		}
		if h.Mark == ringbuf.Replaces {
			horizon.Snapshot, horizon.Keyed = true, e.Seq
		}
		state.AddToState(&h, Entry{Position: e.Position, ID: e.ID, Commit: e.Commit, Body: e.Body})
	}
	return slices.Collect(state.All())
}

func stateEntries(events []ringbuf.Event) []Entry {
	entries := slices.Grow([]Entry(nil), len(events))
	for _, e := range events {
		entry := Entry{Position: e.At, Commit: e.Commit.UnixMilli(), Body: e.Body}
		if e.OwnID {
			entry.ID = string(e.ID)
		}
		entries = append(entries, entry)
	}
	return entries
}

// setState replaces the state by that of the log that is copied. detail is nil in protocol 1.
func (l *Log) setState(values []Entry, detail *StateDetail) {
	if l.ring == nil && l.visible == 0 {
		return
	}
	if len(values) > 0 {
		l.noteExisted(values[0].Commit)
	}
	events := appendEvents(nil, values)
	if detail == nil {
		l.visibleRing().SetState(events)
		return
	}
	l.noteExisted(detail.LastEvent)
	events = appendEvents(events, detail.Others)
	slices.SortFunc(events, func(a, b ringbuf.Event) int { return cmp.Compare(a.At.Seq, b.At.Seq) })
	l.visibleRing().Restore(ringbuf.Checkpoint{Events: events, Changed: detail.Changed, Horizon: detail.Horizon, LastEvent: detail.LastEvent})
}

func appendEvents(events []ringbuf.Event, entries []Entry) []ringbuf.Event {
	events = slices.Grow(events, len(entries))
	for _, e := range entries {
		events = append(events, ringbuf.NewEvent(e.Position, ringbuf.Entry{Body: e.Body, ID: e.ID, Settled: true, Commit: time.UnixMilli(e.Commit)}))
	}
	return events
}
