package fanout

import (
	"testing"
	"time"
)

// sweepRig returns a fanout whose streams have a connection each. Every other stream has a filter.
func sweepRig(n int) (r *rig, f *Fanout[*stream], turn func() (polled int)) {
	r = newRig()
	f = r.fanout(0)
	conns := make([]Groups[*stream], n)
	for i := range conns {
		conns[i].Conn = r
		r.Follow(new(stream), &conns[i], f.Part(0), filterFor([][]string{nil, {"a"}}[i%2]))
	}
	return r, f, func() (polled int) {
		r.Turn(r.now, TurnMarks)
		for i := range conns {
			for g := conns[i].First(); g != nil; g = conns[i].First() {
				g.Next().Poll()
				polled++
			}
		}
		return polled
	}
}

// longestSweep is what package topic promises about pulses.
const longestSweep = 700 * time.Millisecond

func TestAnIdleLoopSweepsInSmallStepsAndWakesRarely(t *testing.T) {
	for _, streams := range []int{10, 300, 1000, 5000, 12_000} {
		r, f, turn := sweepRig(streams)
		Sweep(f)
		all, wakeUps := turn(), 0
		for held, due := r.Held(); held > 0; held, due = r.Held() {
			if !r.IsBetweenSteps() {
				wakeUps++
			}
			r.now = due
			polled := turn()
			if all += polled; polled > stepGroups {
				t.Fatalf("%d streams: a step polled %d", streams, polled)
			}
		}
		if all != streams || r.now < sweepDelay || r.now > longestSweep {
			t.Errorf("%d of %d streams were polled in %v", all, streams, r.now)
		}
		if most := 1 + streams/stepMarks; wakeUps > most {
			t.Errorf("%d streams: the loop woke %d times, want at most %d", streams, wakeUps, most)
		}
	}
}

func TestAnIdleLoopEndsASmallSweepEarly(t *testing.T) {
	r, f, turn := sweepRig(1000)
	Sweep(f)
	for held, due := r.Held(); held > 0; held, due = r.Held() {
		r.now = due
		turn()
	}
	if r.now > sweepDelay+100*time.Millisecond {
		t.Errorf("the sweep ended after %v", r.now)
	}
}

func TestTheTurnsOfABusyLoopShareASweep(t *testing.T) {
	for _, c := range []struct {
		streams     int
		turnEvery   time.Duration
		largestStep int
	}{
		// At most three times an even share, since shares are rounded down.
		{1000, time.Millisecond, 5},
		{5000, time.Millisecond, 27},
		// The sweep would not end in time with small steps.
		{5000, 20 * time.Millisecond, stepMarks},
		{20_000, 5 * time.Millisecond, stepMarks},
	} {
		r, f, turn := sweepRig(c.streams)
		busy := r.fanout(0)
		r.join(busy)
		Sweep(f)
		all, largest := 0, 0
		for ; r.now <= longestSweep+c.turnEvery; r.now += c.turnEvery {
			busy.Wake()
			polled := turn()
			all, largest = all+polled, max(largest, polled)
		}
		if all != c.streams || largest > c.largestStep {
			t.Errorf("%+v: %d streams were polled in time, and %d in one turn", c, all, largest)
		}
	}
}

func TestAStepIsBoundedByStreamsToo(t *testing.T) {
	const perConn = 100
	r := newRig()
	f := r.fanout(0)
	conns := make([]Groups[*stream], 200)
	for i := range conns {
		conns[i].Conn = r
		for range perConn {
			r.Follow(new(stream), &conns[i], f.Part(0), nil)
		}
	}
	Sweep(f)
	marked := 0
	for held, due := r.Held(); held > 0; held, due = r.Held() {
		r.now = due
		r.Turn(r.now, TurnMarks)
		before := marked
		marked = 0
		for i := range conns {
			if conns[i].First() != nil {
				marked += perConn
			}
		}
		if marked-before >= stepMarks+perConn {
			t.Fatalf("a step marked %d streams", marked-before)
		}
	}
	if marked != perConn*len(conns) || r.now > longestSweep {
		t.Errorf("%d streams were marked in %v", marked, r.now)
	}
}

func TestAnEventSparesItsStreamsTheSweep(t *testing.T) {
	r, f, turn := sweepRig(20)
	Sweep(f)
	r.now += 50 * time.Millisecond
	f.WakeKey([]byte("b"))
	if polled := turn(); polled != 10 {
		t.Errorf("the event polled %d streams", polled)
	}
	r.now += time.Second
	if polled := turn(); polled != 10 {
		t.Errorf("the sweep polled %d streams, want those with a filter", polled)
	}
}
