package topic

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"freshet/origin/sse"
	"freshet/relay/internal/fanout"
	"freshet/ringbuf"
)

// A Limit has the keys that a client may read in a topic: those of any of its sets. nil = all
// events, with or without a key. Streams share the sets, so a limit costs them no memory.
type Limit []*ringbuf.KeySet

// filters has the keys that a stream reads in each of its topics; nil = all events.
type filters []*ringbuf.KeySet

// narrow returns the keys that a client asks for and may read, and the cost of installing them.
// Every filter of a reader comes from here. asked and limits can be nil.
func narrow(asked *ringbuf.KeySet, limits []Limit, topics int) (fs filters, cost time.Duration) {
	if asked == nil && limits == nil {
		return nil, 0
	}
	keys := 0
	if asked != nil {
		keys = asked.Len() * (1 + topics)
	}
	fs = slices.Repeat(filters{asked}, topics)
	for i, limit := range limits {
		if i > 0 && slices.Equal(limit, limits[i-1]) {
			fs[i] = fs[i-1]
		} else if limit != nil {
			fs[i] = ringbuf.Union(limit...).Intersect(asked)
		}
		for _, set := range limit {
			keys += set.Len()
		}
	}
	return fs, time.Duration(keys) * costOfFilterKey
}

func (fs filters) of(topic int) *ringbuf.KeySet {
	if fs == nil {
		return nil
	}
	return fs[topic]
}

func (fs filters) wakeFilter() *fanout.Filter {
	if fs == nil {
		return nil
	}
	return fanout.FilterFor(ringbuf.Union(fs...))
}

// idAt returns the id of the event before a cursor, which the client may not have been sent. An
// origin's id can name a key or a value, so a limited reader gets a position.
func (r *reader) idAt(c ringbuf.Cursor) string {
	if r.limited {
		return r.ring.Before(c).String()
	}
	return r.ring.ID(r.ring.Before(c))
}

// offerGapWithoutIDs offers a gap of the log to a limited reader; see idAt.
func (b *batch) offerGapWithoutIDs(r *reader, e *ringbuf.Event, id []byte) bool {
	logged := gap{Reason: gapUnknown}
	for line := range bytes.Lines(e.Body) {
		if data, ok := dataOf(line); ok {
			_ = json.Unmarshal(data, &logged) // a gap without a reason is still a gap
		}
	}
	return b.offerControl(r, sse.TypeGap, gap{Topic: r.sub.topic.name, Reason: logged.Reason}, string(id))
}

// readNewLimit ends a stream whose client may now read other keys.
func (r *reader) readNewLimit(b *batch) readResult {
	if r.sub.is(stateful) && !b.merge.mark.isSet() {
		b.merge.oweStates()
	}
	if !b.offerControl(r, sse.TypeAuth, auth{Reason: authChanged}, r.resumeID()) {
		return readFull
	}
	r.ending = EndingLogin
	return readAgain
}

// oweStates makes the next id bring the state of all topics. For a relay that knows no limitMark, that
// is the only sign that a client without a mark now has a limit.
func (m *merge) oweStates() {
	for i := range m.readers {
		if r := &m.readers[i]; r.sub != nil && r.gap == nil {
			r.oweState()
			r.last = []byte(r.resumeID())
		}
	}
}
