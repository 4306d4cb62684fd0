package main

import (
	"errors"
	"slices"
	"time"

	"freshet/cmd/freshet/cli"
	"freshet/origin/sse"
)

// errSegmentEnded says that a segment is complete, which is no failure.
var errSegmentEnded = errors.New("the segment has ended")

// segmentLength returns the value of a -segment flag; 0 = it is not set. A relay would ignore a wrong one.
func segmentLength(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	if !slices.Contains([]string{"1s", "2s", "5s", "10s", "30s", "60s"}, text) {
		return 0, cli.Misuse("-segment is %q; it may be 1s, 2s, 5s, 10s, 30s or 60s", text)
	}
	return time.ParseDuration(text)
}

// A segmentChain is what a subscription remembers from one segment to the next.
type segmentChain struct {
	pause time.Duration // that the last segment has named

	// The control events that every segment repeats while they hold, by type and data.
	previous, current []string
}

// begin starts the next segment.
func (c *segmentChain) begin() { c.previous, c.current = c.current, nil }

// repeats reports whether the segment before had the same control event.
func (c *segmentChain) repeats(e *sse.Event) bool {
	if e.Type != sse.TypeSource && e.Type != sse.TypeEnd {
		return false
	}
	text := e.Type + string(e.Data)
	c.current = append(c.current, text)
	return slices.Contains(c.previous, text)
}
