package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"freshet/cluster/agree"
)

func TestAScanVisitsFewTopicsInEachStep(t *testing.T) {
	const topics = 3*scanStep + 10
	onNetwork(t, 1, func(t *testing.T, c *testCluster) {
		r := c.relays[0]
		for i := range topics {
			if err := r.publish(t.Context(), fmt.Sprint("t", i), "first"); err != nil {
				t.Fatal(err)
			}
		}
		want, _ := ask(t.Context(), r.Node, r.relay.Count)
		if got, err := r.countTopics(t.Context()); err != nil || got != want || got.Owned < topics {
			t.Errorf("counted %+v (%v), want %+v", got, err, want)
		}

		stepsWith := func(wait time.Duration) (steps []int) {
			_ = r.scan(t.Context(), func(left, most int) int {
				var counts agree.Counts
				defer func() { steps = append(steps, counts.Topics) }()
				time.Sleep(wait)
				return r.relay.CountSome(&counts, left, most)
			})
			return steps
		}
		if got := stepsWith(0); !slices.Equal(got, []int{scanStep, scanStep, scanStep, want.Topics - 3*scanStep}) {
			t.Errorf("the steps have %v topics", got)
		}
		// A scrape gives up after a second, so a busy relay must not wait for many turns.
		if got := stepsWith(2 * scanPatience); !slices.Equal(got, []int{scanStep, want.Topics - scanStep}) {
			t.Errorf("on a busy relay the steps have %v topics", got)
		}
	})
}
