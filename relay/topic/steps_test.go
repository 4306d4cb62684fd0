package topic

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPeriodicWorkPausesBetweenSteps(t *testing.T) {
	for _, count := range []int{stepTopics, 2000, 20_000} {
		synctest.Test(t, func(t *testing.T) {
			s := newTestSet(t, Config{})
			for i := range count {
				s.keep(fmt.Sprint("u/", i))
			}
			began, steps, all := time.Now(), map[time.Duration]int{}, 0
			s.eachInSteps(func(*topic) {
				steps[time.Since(began)]++
				all++
			})
			if largest := slices.Max(slices.Collect(maps.Values(steps))); all != count || largest > stepTopics {
				t.Errorf("%d of %d topics were visited, and %d in one step", all, count, largest)
			}
			if took := time.Since(began); took > spreadTime || count == stepTopics && took > 0 {
				t.Errorf("%d topics took %v", count, took)
			}
		})
	}
}

func TestProofsAreRenewedInSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t)
		voucher := new(busyVoucher)
		s.logs.voucher = voucher
		topics := proveTopics(t, s, 10_000)
		tick := time.Now().Add(testPulse)
		time.Sleep(testPulse + spreadTime)
		synctest.Wait()
		steps := map[time.Duration]int{}
		for _, each := range topics {
			steps[each.audience.proof.Load().at.Sub(tick)]++
		}
		for after, renewed := range steps {
			if after < 0 || renewed > stepTopics {
				t.Errorf("%d proofs have the time %v after the tick", renewed, after)
			}
		}
		if largest := voucher.largest.Load(); largest != stepTopics {
			t.Errorf("commits waited for a question about %d logs", largest)
		}
	})
}

func TestALateRenewalAsksLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 20 * renewalBatch
		s, _ := newPulsingSet(t)
		voucher := new(busyVoucher)
		s.logs.voucher = voucher
		proveTopics(t, s, count)
		voucher.questions.Store(0)
		voucher.wait.Store(int64(20 * time.Millisecond))
		time.Sleep(testPulse + time.Second)
		voucher.wait.Store(0)
		// Each worker begins with a small step.
		if got, most := voucher.questions.Load(), int64(2*count/renewalBatch); got > most || voucher.largest.Load() != renewalBatch {
			t.Errorf("%d questions about up to %d logs, want at most %d about %d", got, voucher.largest.Load(), most, renewalBatch)
		}
	})
}

func TestBusiestKeepsTheFirstRanks(t *testing.T) {
	s := newTestSet(t, Config{})
	for i := range 100 {
		s.keep(fmt.Sprint("u/", i)).audience.present = int32(i % 50)
	}
	all := s.Busiest(1000)
	if len(all) != 100 || !slices.IsSortedFunc(all, busierFirst) || all[0].Topic != "u/49" || all[1].Topic != "u/99" {
		t.Fatalf("all topics are %v", all)
	}
	for _, most := range []int{0, 1, 7} {
		if got := s.Busiest(most); !slices.Equal(got, all[:most]) {
			t.Errorf("the busiest %d are %v", most, got)
		}
	}
}
