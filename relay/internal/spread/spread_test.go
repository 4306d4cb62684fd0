package spread

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestValuesPausesBetweenSteps(t *testing.T) {
	for _, count := range []int{Step, 2000, 100_000} {
		synctest.Test(t, func(t *testing.T) {
			began, steps, all := time.Now(), map[time.Duration]int{}, 0
			for range Values(make([]bool, count)) {
				steps[time.Since(began)]++
				all++
			}
			if largest := slices.Max(slices.Collect(maps.Values(steps))); all != count || largest > Step {
				t.Errorf("%d of %d topics were visited, and %d in one step", all, count, largest)
			}
			if took := time.Since(began); took > Longest || count == Step && took > 0 {
				t.Errorf("%d topics took %v", count, took)
			}
		})
	}
}

func TestSlowWorkGetsNoPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 10 * Step
		began := time.Now()
		for range Values(make([]bool, count)) {
			time.Sleep(time.Millisecond)
		}
		if took := time.Since(began); took != count*time.Millisecond {
			t.Errorf("it took %v", took)
		}
	})
}
