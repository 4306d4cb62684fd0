package agree

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// lone is a relay that sees nobody else.
func lone(cfg Config) (*Relay, time.Time) {
	now := time.Unix(1_800_000_000, 0)
	cfg.Name = "a"
	r := New(cfg)
	r.View(now, []Member{{Name: "a", State: Ready}})
	r.Take()
	return r, now
}

// A topic that gets events all day keeps moving its timer. The outdated timers do not pile up.
func TestTimersAreBounded(t *testing.T) {
	r, now := lone(Config{Limits: Limits{Events: 10}})
	for i := range 3600 {
		now = now.Add(6 * time.Second)
		for next := r.Next(); !next.IsZero() && !next.After(now); next = r.Next() {
			r.Tick(next)
			r.Take()
		}
		r.Publish(now, "t", []Entry{{Key: KeyOf(fmt.Sprint("k", i)), Body: []byte("x")}}, uint64(i))
		r.Take()
	}
	if n := len(r.timers); n > 100 {
		t.Errorf("one topic has %d timers", n)
	}
}

// Questions about topics that nobody uses leave promises behind. They are dropped after a while, and sooner if there are many.
func TestPromisesAreBounded(t *testing.T) {
	r, now := lone(Config{})
	ask := func(from, n int) {
		for i := range n {
			r.Receive(now, "b", Inquire{Topic: Topic(fmt.Sprint("t", from+i)), Epoch: 1 << 60})
		}
		r.Take()
		now = now.Add(31 * time.Second)
		for next := r.Next(); !next.IsZero() && !next.After(now); next = r.Next() {
			r.Tick(now)
			r.Take()
		}
	}
	ask(0, 1000)
	if len(r.topics) != 0 || len(r.promises) != 1000 {
		t.Fatalf("%d topics and %d promises are left", len(r.topics), len(r.promises))
	}
	ask(1000, manyPromises)
	now = now.Add(2 * time.Minute)
	ask(1000+manyPromises, 10)
	if n := len(r.promises); n > 100 {
		t.Errorf("%d promises are left after two minutes, of which ten are new", n)
	}
	ask(1<<20, mostPromises+1000)
	if n := len(r.promises); n > mostPromises {
		t.Errorf("%d promises are kept, more than %d", n, mostPromises)
	}
}

// A relay that is asked by others all day, each under a new name, does not remember all that it has promised them.
func TestPromisesToManyAreBounded(t *testing.T) {
	r, now := lone(Config{})
	r.Open(now, "t", true)
	x := r.topics["t"]
	x.role, x.own = follower, nil
	const minute = 60 << nonceBits
	for i := range uint64(24 * 60) {
		r.onInquire(x, fmt.Sprint("r", i), Inquire{Topic: "t", Epoch: 1<<60 + i*minute})
	}
	n := 0
	for p := &x.promise; p != nil; p = p.before {
		n++
	}
	if n < 2 || n > 100 {
		t.Errorf("%d promises are remembered, want those of an hour", n)
	}
}

// A relay that holds events which the owner lacks cannot leave.
func TestBusyWithUnmerged(t *testing.T) {
	r, _ := lone(Config{})
	r.topic("t").unmerged = []Entry{{Key: KeyOf("k")}}
	if r.Busy() != 1 {
		t.Error("it says that it can leave")
	}
}

// threadTime returns the CPU time that the calling thread has used.
func threadTime(t *testing.T) time.Duration {
	var used unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Nano())
}

// wantLinear fails if sixteen times as many take much more than sixteen times the CPU time. A clock would not do: on a busy machine
// only the short run fits into a time slice. The least of many runs is what the code itself needs.
func wantLinear(t *testing.T, few, many func()) {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	shortest := [2]time.Duration{time.Hour, time.Hour}
	for range 50 {
		for i, do := range []func(){few, many} {
			began := threadTime(t)
			do()
			shortest[i] = min(shortest[i], threadTime(t)-began)
		}
		if shortest[1] <= 100*shortest[0] {
			return
		}
	}
	t.Errorf("16 times as many take %.0f times as long", float64(shortest[1])/float64(shortest[0]))
}

// Of many subscribers that come back at once, each is looked at once, not again whenever another comes.
func TestManyResumes(t *testing.T) {
	resume := func(n int) func() {
		return func() {
			r, now := lone(Config{})
			r.Open(now, "t", false)
			r.Publish(now, "t", []Entry{{Key: KeyOf("k"), Body: []byte("x")}}, 1)
			r.Batch(func() {
				for i := range n {
					r.Resume(now, "t", fmt.Sprintf("abc-%d", i+1), uint64(i))
				}
			})
		}
	}
	wantLinear(t, resume(500), resume(8000))
}

// A change of view costs each topic the same, however many there are.
func TestViewIsLinear(t *testing.T) {
	view := func(topics int) func() {
		r, now := lone(Config{})
		for i := range topics {
			r.Open(now, fmt.Sprint("t", i), false)
		}
		r.Take()
		return func() {
			now = now.Add(time.Second)
			r.Batch(func() { r.View(now, []Member{{Name: "a", State: Ready}}) })
			r.Take()
		}
	}
	wantLinear(t, view(4000), view(64_000))
}
