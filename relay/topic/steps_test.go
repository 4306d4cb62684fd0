package topic

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"freshet/relay/internal/spread"
)

func TestPeriodicWorkOnTopicsTakesSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const steps = 10
		s := newTestSet(t, Config{})
		for i := range steps * spread.Step {
			s.keep(fmt.Sprint("u/", i))
		}
		timeOf := func(work func()) time.Duration { // virtual time passes only in pauses
			began := time.Now()
			work()
			return time.Since(began)
		}
		want := timeOf(func() { spread.Begin(steps * spread.Step).Pause((steps - 1) * spread.Step) })
		for name, work := range map[string]func(){
			"expire":       func() { s.expire(time.Now()) },
			"countMarked":  func() { s.countMarked() },
			"countWatched": func() { s.countWatched((*topic).isDown) },
			"Busiest":      func() { s.Busiest(1) },
		} {
			if got := timeOf(work); got != want {
				t.Errorf("%s paused for %v, want %v", name, got, want)
			}
		}
	})
}

func TestProofsAreRenewedInSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t)
		voucher := new(busyVoucher)
		s.logs.voucher = voucher
		topics := proveTopics(t, s, 10_000)
		tick := time.Now().Add(testPulse)
		time.Sleep(testPulse + spread.Longest)
		synctest.Wait()
		steps := map[time.Duration]int{}
		for _, each := range topics {
			steps[each.audience.proof.Load().at.Sub(tick)]++
		}
		for after, renewed := range steps {
			if after < 0 || renewed > spread.Step {
				t.Errorf("%d proofs have the time %v after the tick", renewed, after)
			}
		}
		if largest := voucher.largest.Load(); largest != spread.Step {
			t.Errorf("commits waited for a question about %d logs", largest)
		}
	})
}

// Each question has to wait on a busy relay, so small steps would delay the pulses.
func TestALateRenewalTakesLargerSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batches, wait = 20, 20 * time.Millisecond
		s, _ := newPulsingSet(t)
		voucher := new(busyVoucher)
		s.logs.voucher = voucher
		topics := proveTopics(t, s, batches*renewalBatch)
		voucher.wait.Store(int64(wait))
		tick := time.Now().Add(testPulse)
		time.Sleep(testPulse + (1+batches)*wait)
		synctest.Wait()
		voucher.wait.Store(0)
		if slices.ContainsFunc(topics, func(t *topic) bool { return t.audience.proof.Load().at.Before(tick) }) {
			t.Error("some proofs are not renewed yet")
		}
		if largest := voucher.largest.Load(); largest > renewalBatch {
			t.Errorf("commits waited for a question about %d logs", largest)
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
