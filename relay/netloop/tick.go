package netloop

import (
	"time"

	"freshet/relay/internal/eventloop"
)

// A tick is a time since the engine's start, in units of tickLength.
type tick = eventloop.Tick

const tickLength = 1 << 24 // nanoseconds, 16.8 ms; a tick wraps after 2.2 years

// ticks returns d in ticks, rounded up so that nothing fires early.
func ticks(d time.Duration) tick {
	return tick((d + tickLength - 1) / tickLength)
}
