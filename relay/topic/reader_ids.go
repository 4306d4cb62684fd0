package topic

import (
	"hash/fnv"

	"freshet/ringbuf"
)

// ids is what a reader needs to give its items their ids.
type ids struct {
	last []byte // resumes this topic; kept for several topics and for pages; empty = as the URL says

	merged     bool // the stream has several topics
	placesOnly bool // no id may be an origin's: the stream has several topics, or a limitMark
	archived   bool // the topic has an archive, which knows only the origin's ids
	atOriginID bool // the client's last id is an origin's
}

// firstPlace is the id of a client that asked for a topic from its first event, and has seen none.
var firstPlace = ringbuf.Place{}.String()

// unknownPlace returns an id that yields a gap at every relay: no log has the epoch 0.
func unknownPlace(at ringbuf.Cursor) string { return ringbuf.Position{Seq: max(1, at.Seq())}.String() }

// An idDigest stands for an origin's id where that does not fit: in the id of several topics. It
// travels as the epoch of a lost position with the sequence 0. A real one never has that sequence,
// and relays that know no digests ignore it. 0 = none.
type idDigest uint64

// digestBits make eight digits in base 36. The bits above are for a segment's boundary.
const digestBits = 41

func digestOf(id []byte) idDigest {
	h := fnv.New64a()
	h.Write(id)
	sum := h.Sum64()
	return max(1, idDigest((sum^sum>>digestBits)&(1<<digestBits-1)))
}

// at returns the id of the event at a position; zero = the event is in the archive.
func (d idDigest) at(p ringbuf.Position) string {
	return ringbuf.Place{At: p, Lost: ringbuf.Position{Epoch: uint64(d)}}.String()
}

// eventID returns the id of an event of the log or the archive, valid until the next call.
func (r *reader) eventID(b *batch, e *ringbuf.Event) []byte {
	switch {
	case e.OwnID && !r.placesOnly:
		return e.ID
	case r.catchup != nil:
		return b.keepID(ringbuf.Place{At: e.At, Lost: r.catchup.lost}.String())
	case !e.OwnID:
		return e.ID
	case r.archived:
		return b.keepID(digestOf(e.ID).at(e.At))
	}
	return b.position.of(e.At)
}

// A positionText remembers the text of one position, since streams in a row deliver the same event.
type positionText struct {
	at   ringbuf.Position
	text []byte
}

// of returns the text of a position, valid until the next call.
func (p *positionText) of(at ringbuf.Position) []byte {
	if at != p.at || p.text == nil {
		p.at = at
		p.text = append(p.text[:0], at.String()...)
	}
	return p.text
}

// place returns the id of the cursor.
func (r *reader) place() string {
	p := ringbuf.Place{At: r.ring.Before(r.sub.cursor)}
	if r.catchup != nil {
		p.Lost = r.catchup.lost
	}
	return p.String()
}

// resumeID returns the id that brings the client all that it is owed, except a gap.
func (r *reader) resumeID() string {
	switch {
	case r.archive != nil:
		return r.archive.id
	case r.state == nil || r.state.addedOnly:
		return r.place()
	case r.state.resumable && r.state.begun:
		return r.place() + stateMark + r.state.offset.suffix()
	}
	return r.place() + stateMark
}

// openingID returns the id of the opening block. A client that is cut off right after it must get
// its gap or state again, so this is the id that it came with, or one that means the same.
func (r *reader) openingID(from Start, gap bool) string {
	_, err := ringbuf.ParsePlace(from.After)
	switch {
	case r.archive != nil:
		return r.archive.id
	case from.After != "" && (err == nil || !r.placesOnly && !from.State):
		return from.id()
	case gap && from.From == FromStart:
		return r.ring.Before(ringbuf.Cursor{}).String()
	case gap:
		return unknownPlace(r.sub.cursor)
	}
	return r.resumeID()
}

// idAfterEnd is openingID for a topic that has nothing more for the client.
func (s *Set) idAfterEnd(topic string, from Start) string {
	if _, err := ringbuf.ParsePlace(from.After); from.After == "" || err == nil {
		return from.id()
	}
	place := firstPlace
	if ring := s.events(topic); ring != nil {
		if at, found := ring.Find(from.After); found == ringbuf.Known {
			place = ring.Before(at).String()
		}
	}
	return Start{After: place, State: from.State}.id()
}

// needsPosition reports whether the client should trade its last id for a position. The log forgets
// an origin's id with its event, though a viewer of quiet keys has missed nothing by then.
func (r *reader) needsPosition() bool {
	return r.sub != nil && r.filter != nil && r.atOriginID && !r.archived && r.backlog == backlog{}
}
