package agree

import (
	"math/rand/v2"
	"testing"
)

// boundsGroup is how many consecutive seeds draw the same bounds. Those are global, and schedules run in parallel.
const boundsGroup = 10

// TestSchedulesWithSmallBounds plays schedules whose logs outgrow the bounds of a lineage, as an old cluster's do.
// It takes the flags of TestSchedules, and plays a fifth as many.
func TestSchedulesWithSmallBounds(t *testing.T) {
	defer func(recent, most int) { recentSpans, maxSpans = recent, most }(recentSpans, maxSpans)
	drawBounds := func(seed uint64) {
		random := rand.New(rand.NewPCG(seed/boundsGroup, 0xb0))
		recentSpans = 3 + random.IntN(6)
		maxSpans = recentSpans + random.IntN(6)
	}
	if *simSeed != 0 {
		drawBounds(*simSeed)
		TestSchedules(t)
		return
	}
	n := *simSeeds / 5
	if testing.Short() {
		n /= 10
	}
	for done := 0; done < n; done += boundsGroup {
		from := (*simFrom+done)/boundsGroup*boundsGroup + boundsGroup
		drawBounds(uint64(from))
		runSeeds(from, boundsGroup, *simMost, "", func(seed uint64, failure string) {
			t.Errorf("seed %d, with %d recent epochs of %d: %s", seed, recentSpans, maxSpans, failure)
		})
	}
}

// noteLineages remembers for the checker which epoch precedes which, since the logs forget that.
func (c *checker) noteLineages(r *Relay) {
	for _, name := range c.w.plan.topics {
		t := r.topics[name]
		if t == nil || len(t.target().spans) < recentSpans-1 {
			continue
		}
		spans := t.target().spans
		for _, s := range spans {
			if s.First > spans[0].First {
				put(&c.precedes, s, spans[spans.index(s.First-1)])
			}
		}
	}
}

// withWholeLineage returns a view of a log in which evicted events have their positions.
func (c *checker) withWholeLineage(l *Log) *Log {
	whole := *l
	for whole.spans.isShortened() {
		earlier, isKnown := c.precedes[whole.spans[0]]
		if !isKnown {
			break
		}
		whole.spans = append(Lineage{earlier}, whole.spans...)
	}
	return &whole
}
