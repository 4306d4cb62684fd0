package origin

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatsAtReconnectsAreNoDelay(t *testing.T) {
	for name, c := range map[string]struct {
		every, progress time.Duration
		isLate          bool
	}{
		"a quiet origin repeats its score": {every: 20 * time.Second},
		"a sparse feed is late":            {every: 20 * time.Second, progress: 20 * time.Second, isLate: true},
		"a ticker's time stands still":     {every: time.Second, isLate: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var s Source
			at := time.Now().Add(-10 * time.Minute)
			for range 100 {
				time.Sleep(c.every)
				at = at.Add(c.progress)
				s.delays.add(at)
			}
			if delay, _ := s.EventDelay(); (delay >= 10*time.Minute) != c.isLate {
				t.Errorf("%s: a delay of %v", name, delay)
			}
		})
	}
}
