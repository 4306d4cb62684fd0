package topic

import (
	"sync"
	"time"

	"freshet/ringbuf"
)

// A merge reads the topics of one client round-robin. With several topics, an item's id has the
// number of its topic and the places in all of them; see appendPlaces.
type merge struct {
	readers []reader
	pulses  pulseProgress
	turn    int // index of the reader that is asked next
	ending  Ending
	costly  bool // its next batch may cost more than it is worth
	mark    limitMark
	payer   payer
	usage   *Usage
	segment *segment         // nil = the stream is not cut into segments
	awaited *snapshotRequest // see Stream.requestSnapshot; nil = none
}

// read fills the batch until it is full or all readers are idle.
func (m *merge) read(b *batch) readResult {
	open, costly := false, false
	var cost time.Duration
	if m.segment != nil {
		m.segment.observe(time.Now())
	}
	for range m.readers {
		r := &m.readers[m.turn]
		b.index = m.turn
		if m.turn++; m.turn == len(m.readers) { // also after a full batch: a replay must not starve the others
			m.turn = 0
		}
		if r.sub == nil {
			continue
		}
		if m.costly && b.page == nil && m.throttles(r) {
			open, costly = true, true
			continue
		}
		result := r.read(b)
		if cost += r.takeCost(); cost > freeCost && m.payer.pay(cost, len(b.text)) {
			cost, costly, m.costly = freeCost+time.Duration(len(b.text))*worthOfByte, true, true // that much is used up
		}
		switch {
		case result != readIdle:
			return result
		case r.ending == notEnding:
			open = true
		case r.ending != EndingTopic:
			m.ending = r.ending
			return readIdle
		case len(m.readers) > 1:
			r.leave()
		}
	}
	if m.costly = costly; !open {
		m.ending = EndingTopic
	} else if m.segment != nil && !costly {
		return m.endSegment(b)
	}
	return readIdle
}

func (m *merge) leave() {
	if m.awaited != nil {
		m.awaited.snapshot.release()
		m.awaited = nil
	}
	for i := range m.readers {
		m.readers[i].leave()
	}
}

// A batch collects encoded items for one write or one page. Batches are pooled: most streams are
// idle, and have no buffers of their own.
type batch struct {
	merge      *merge
	encoder    Encoder
	page       *page // nil = the batch is for a stream
	max        int   // bytes; only the first item can exceed it
	takesRuns  bool  // the stream sends the ring's bytes as they are
	takesParts bool  // the stream sends the compressed parts of beats

	index     int // of the reader that offers
	text      []byte
	delivered int       // events in text
	saved     int       // bytes by which deltas have shortened it
	part      *beatPart // follows text; nil = none

	// scratch space
	item       Item
	id, places []byte
	framed     []byte // see Stream.frameDetached
	position   positionText
	events     [32]ringbuf.Event
}

var batches = sync.Pool{New: func() any { return new(batch) }}

func newBatch(m *merge, encoder Encoder, max int) *batch {
	b := batches.Get().(*batch)
	b.merge, b.encoder, b.max = m, encoder, max
	b.takesRuns, b.index, b.text, b.delivered, b.saved = false, 0, b.text[:0], 0, 0
	return b
}

func (b *batch) release() {
	b.merge, b.encoder, b.page = nil, nil, nil
	b.takesParts, b.part = false, nil
	batches.Put(b)
}

// room returns how many bytes of events are worth fetching.
func (b *batch) room() int { return max(1, min(b.max-len(b.text), 32<<10)) }

// keepID returns the id as bytes that are valid until the next call.
func (b *batch) keepID(id string) []byte {
	b.id = append(b.id[:0], id...)
	return b.id
}

func (b *batch) offerEvent(r *reader, e *ringbuf.Event, id []byte, inState bool) bool {
	if r.limited && ringbuf.IsControl(e.Body) && !ringbuf.IsReset(e.Body) {
		return b.offerGapWithoutIDs(r, e, id)
	}
	b.item = Item{Kind: ItemEvent, Event: *e, InState: inState}
	if !b.offer(r, id) {
		return false
	}
	r.atOriginID = e.OwnID && !inState && !r.placesOnly
	if r.pulses.proof != nil && ringbuf.IsControl(e.Body) {
		b.merge.pulses.owed = true
	}
	if r.pulses.marks&markAbsent != 0 {
		r.pulses.absence.mayHaveEnded = true
	}
	b.delivered++
	b.merge.usage.addEvents(1)
	return true
}

func (b *batch) offerControl(r *reader, kind string, data any, id string) bool {
	b.merge.pulses.owed = true // the client's marks may change
	b.item = Item{Kind: ItemControl, Type: kind, Data: mustJSON(data)}
	return b.offer(r, b.keepID(id))
}

func (b *batch) offerProgress(r *reader, id string) bool {
	b.item = Item{Kind: ItemProgress}
	return b.offer(r, b.keepID(id))
}

// offer encodes b.item, and reports whether it fits. id resumes the reader's topic after it.
func (b *batch) offer(r *reader, id []byte) bool {
	b.item.Topic, b.item.ID = r.sub.topic.name, id
	if r.merged {
		last := r.last
		r.last = id
		b.places = b.merge.appendPlaces(b.places[:0], b.index)
		b.item.ID, r.last = b.places, last
	} else if b.merge.mark.isSet() {
		b.places = b.merge.appendMarked(b.places[:0], id)
		b.item.ID = b.places
	}
	before := len(b.text)
	c, canCompress := b.encoder.(compressor)
	compresses := canCompress && b.item.Kind == ItemEvent && !r.sub.topic.isUncompressed()
	if compresses {
		b.text = c.AppendCompressed(b.text, &b.item)
	} else {
		b.text = b.encoder.Append(b.text, &b.item)
	}
	if before > 0 && len(b.text) > max(b.max, before) || b.page != nil && !b.page.accept(&b.item, b.index) {
		b.text = b.text[:before]
		if compresses {
			c.Discard()
		}
		return false
	}
	if r.atOriginID = false; r.merged || b.page != nil {
		r.last = append(r.last[:0], id...)
	}
	return true
}
