package origin

import (
	"errors"
	"io"

	"freshet/origin/internal/continuity"
	"freshet/origin/internal/health"
	"freshet/origin/sse"
)

// maxCompared is how many events of a connection are compared with the previous one's.
const maxCompared = 256

// A sample stands for the first events that a connection has committed.
type sample struct {
	events int
	sum    uint64 // of their digests without ids, in any order
}

func (dd *deduplicator) addToSample(topic string, events []sse.Event) {
	for i := 0; i < len(events) && dd.sample.events < maxCompared; i++ {
		e := events[i]
		e.ID = ""
		dd.sample = sample{dd.sample.events + 1, dd.sample.sum + dd.repeats.digest(topic, &e)}
	}
}

// progressOf judges a connection that resumed at a cursor, and has ended with err.
func (dd *deduplicator) progressOf(resumed string, err error) health.Progress {
	this, previous := dd.sample, dd.previousSample
	if dd.sample = (sample{}); this.events == 0 {
		return health.NoProgress
	}
	dd.previousSample = this
	_, isResponse := dd.source.transport.(HTTPStream)
	cursor := dd.position.continuity.Cursor()
	differs, moved := this != previous, cursor != resumed && continuity.Sendable(cursor)
	switch {
	case !isResponse || !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
	case differs && moved:
		return health.Advanced
	case differs && previous.events > 0 || moved:
		return health.Changed
	}
	return health.NoProgress
}
