package queue

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

type change struct {
	after  time.Duration
	isLate bool
}

// play returns when a queue has become late and current.
func play(t *testing.T, tell func(t *testing.T, q *Queue[int])) (changes []change) {
	synctest.Test(t, func(t *testing.T) {
		var budget Budget
		began := time.Now()
		q := New[int](&budget, func(isLate bool) { changes = append(changes, change{time.Since(began), isLate}) })
		tell(t, q)
		if q.Close(); budget.held.Load() != 0 {
			t.Errorf("%d bytes are left in the budget", budget.held.Load())
		}
	})
	return changes
}

func commit(q *Queue[int]) {
	for range q.Waiting() {
		q.Take()
	}
	q.Done()
}

func TestIdleQueueKeepsNoMemory(t *testing.T) {
	play(t, func(t *testing.T, q *Queue[int]) {
		for range 1000 {
			q.Put(time.Now(), 0, 100)
		}
		commit(q)
		time.Sleep(LateAfter)
		synctest.Wait()
		if cap(q.items) > 0 || !q.lateness.due.IsZero() {
			t.Errorf("it has room for %d items, and a timer for %v", cap(q.items), q.lateness.due)
		}
	})
}

func TestExcusedTimeIsLagButNotLateness(t *testing.T) {
	got := play(t, func(t *testing.T, q *Queue[int]) {
		q.Put(time.Now(), 0, 100)
		q.Excuse(func() { time.Sleep(9 * time.Second) })
		if lag := q.Lag(); lag != 9*time.Second {
			t.Errorf("the lag is %v", lag)
		}
		time.Sleep(6 * time.Second)
		commit(q)
	})
	if want := []change{{14*time.Second + reviewInterval, true}, {15 * time.Second, false}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// An origin makes 4 MiB a second, and can send 12. Commits stand still for 20 s, and are instant afterwards.
func TestLagLastsUntilTheOriginsBacklogIsRead(t *testing.T) {
	const size, interval, stall = 1 << 20, 250 * time.Millisecond, 20 * time.Second
	var caughtUp time.Duration
	got := play(t, func(t *testing.T, q *Queue[int]) {
		began := time.Now()
		time.AfterFunc(stall, func() { commit(q) })
		for n := range 200 {
			early := time.Until(began.Add(time.Duration(n) * interval))
			time.Sleep(max(early, min(interval/3, time.Since(began))))
			if early > 0 && caughtUp == 0 && time.Since(began) > stall {
				caughtUp = time.Since(began)
			}
			if q.Put(time.Now(), n, size); time.Since(began) > stall {
				commit(q)
			}
			if err := q.AwaitRoom(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	})
	if len(got) != 2 || got[1].after < caughtUp-time.Second || got[1].after > caughtUp+2*backlogWindow {
		t.Errorf("the origin has caught up after %v, and the queue reports %v", caughtUp, got)
	}
}

func TestBurstBeyondTheBoundIsNotLate(t *testing.T) {
	got := play(t, func(t *testing.T, q *Queue[int]) {
		time.AfterFunc(time.Second, func() { commit(q) })
		q.Put(time.Now(), 0, MaxBytes)
		if err := q.AwaitRoom(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(backlogWindow)
		if lag := q.Lag(); lag != 0 {
			t.Errorf("the lag is %v", lag)
		}
		time.Sleep(time.Minute)
	})
	if len(got) > 0 {
		t.Error(got)
	}
}
