package origin

import (
	"errors"
	"io"

	"freshet/origin/sse"
)

// A progress says what a response brought before its origin ended it. A long-polling origin ends each
// one after an event or a few. So does a provider that has displaced the relay, after a greeting or a snapshot.
type progress int

const (
	noProgress progress = iota
	changed             // other data or a new cursor, but not both: it may be such a provider
	advanced            // other data and a new cursor
)

// maxCompared is how many events of a connection are compared with the previous one's.
const maxCompared = 256

// A sample stands for the first events that a connection has committed.
type sample struct {
	events int
	sum    uint64 // of their digests without ids, in any order
}

func (p *pull) addToSample(topic string, events []sse.Event) {
	for i := 0; i < len(events) && p.sample.events < maxCompared; i++ {
		e := events[i]
		e.ID = ""
		p.sample = sample{p.sample.events + 1, p.sample.sum + p.repeats.digest(topic, &e)}
	}
}

// progressOf judges a connection that resumed at a cursor, and has ended with err.
func (p *pull) progressOf(resumed string, err error) progress {
	this, previous := p.sample, p.previousSample
	if p.sample = (sample{}); this.events == 0 {
		return noProgress
	}
	p.previousSample = this
	_, isResponse := p.source.transport.(HTTPStream)
	differs, moved := this != previous, p.cursor != resumed && sendable(p.cursor)
	switch {
	case !isResponse || !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
	case differs && moved:
		return advanced
	case differs && previous.events > 0 || moved:
		return changed
	}
	return noProgress
}
