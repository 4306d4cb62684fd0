package topic

import (
	"bytes"
	"encoding/json"
	"slices"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// PageBytes bounds the events of a page as JSON. A single larger event gets a page of its own.
const PageBytes = 1 << 20

// A page is the encoder of a finite response. Events go into a list, and control events become
// members beside it.
type page struct {
	room    int // for more events
	newest  int // index of the topic of the last event; -1 = there is none
	partial bool
	states  []int // indices of the topics whose state begins in it

	gap, source json.RawMessage
}

// Page returns as JSON what a stream would send until it is idle, but at most limit events. It ends
// the subscription, and does not call Config.Left. After ErrGap there is no page.
func (sub *Subscription) Page(limit int) (body []byte, partial bool, err error) {
	m := merge{readers: make([]reader, len(sub.parts))}
	sub.enter(&m, nil, nil)
	defer sub.charge.release()
	defer m.leave()
	sub.naming.claim(sub.set.config.Interest, sub.payer.client, m.readers)
	sub.naming.release() // the keys linger
	sub.takeSnapshot().release()
	for i := range m.readers {
		if r := &m.readers[i]; r.sub != nil && sub.every > 0 { // the page is one interval
			r.pace = &pace{every: sub.every}
			r.pace.selection.Store(newSelection(nil, r.ring))
		}
	}
	p := &page{room: limit, newest: -1}
	b := newBatch(&m, p, PageBytes)
	defer b.release()
	b.page = p
	more := m.read(b) == readFull || m.ending == EndingLoss
	if m.ending == EndingLoss && b.delivered == 0 && sub.parts[0].From.Quiet {
		return nil, false, ErrGap
	}
	if r := &m.readers[0]; r.needsPosition() && m.ending != EndingLoss {
		b.offerProgress(r, r.place())
	}
	var reset []string // a client without an id has nothing to discard
	for _, i := range p.states {
		if part := sub.parts[i]; part.From.After != "" || part.From.From == FromUnknown {
			reset = append(reset, part.Topic)
		}
	}
	members := mustJSON(struct {
		ID        string          `json:"id"`
		More      bool            `json:"more"`
		Gap       json.RawMessage `json:"gap,omitempty"`
		Reset     []string        `json:"reset,omitempty"`
		Partial   bool            `json:"partial,omitempty"`
		Truncated bool            `json:"truncated,omitempty"`
		Ended     bool            `json:"ended,omitempty"`
		Source    json.RawMessage `json:"source,omitempty"`
	}{string(m.appendPlaces(nil, max(0, p.newest))), more, p.gap, reset, p.partial, sub.isTruncated(), m.ending == EndingTopic, p.source})
	body = slices.Concat([]byte(`{"events":[`), b.text, []byte("],"), members[1:], []byte("\n"))
	counters := &sub.set.metrics.delivered[0]
	counters.events.Add(uint64(b.delivered))
	counters.bytes.Add(uint64(len(body)))
	return body, p.partial, nil
}

func isListed(it *Item) bool { return it.Kind == ItemEvent && !ringbuf.IsControl(it.Event.Body) }

func (*page) Append(dst []byte, it *Item) []byte {
	if !isListed(it) {
		return dst
	}
	if len(dst) > 0 {
		dst = append(dst, ',')
	}
	return appendTime(it.AppendJSON(dst), it.Event.Commit)
}

func (*page) Heartbeat() []byte { return nil }

// accept notes an item of the topic with that index, unless it must wait for the next page. A gap or
// the start of a state precedes all events of its topic in a page, so that its place is known.
func (p *page) accept(it *Item, index int) bool {
	switch {
	case isListed(it):
		if p.room == 0 {
			return false
		}
		p.room, p.newest = p.room-1, index
	case it.Type == sse.TypeState || it.Kind == ItemEvent && ringbuf.IsReset(it.Event.Body):
		if p.newest == index {
			return false
		}
		if !slices.Contains(p.states, index) {
			p.states = append(p.states, index)
		}
	case it.Kind == ItemEvent || it.Type == sse.TypeGap:
		if p.gap != nil || p.newest == index {
			return false
		}
		p.gap = it.Data
		for line := range bytes.Lines(it.Event.Body) { // a gap of the origin
			if data, ok := dataOf(line); ok && json.Valid(data) {
				p.gap = data
			}
		}
	case it.Type == sse.TypeSource && p.source == nil:
		p.source = it.Data
	}
	return true
}
