package feeds

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A pausableRelay makes rounds, and counts the reports of outages that it sends.
type pausableRelay struct {
	outages
	pauses chan time.Duration
	sent   atomic.Int64
}

func playPauses(t *testing.T, tell func(t *testing.T, r *pausableRelay, s scope)) {
	synctest.Test(t, func(t *testing.T) {
		r := &pausableRelay{outages: outages{display: noDisplay{}}, pauses: make(chan time.Duration)}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go r.run(ctx, func(reports []report) {
			for _, sent := range reports {
				if sent.Since != 0 {
					r.sent.Add(1)
				}
			}
			select {
			case d := <-r.pauses:
				time.Sleep(d)
			default:
			}
		})
		tell(t, r, scope{"f", "t"})
	})
}

// pause stops the rounds for a while, and returns after the first one that follows.
func (r *pausableRelay) pause(d time.Duration) {
	r.pauses <- d
	r.sent.Store(0)
	time.Sleep(d)
	synctest.Wait()
}

// pauseDuringOutage has the relay report an outage, and then pauses it for a minute.
func (r *pausableRelay) pauseDuringOutage(s scope) {
	r.set(false, s)
	time.Sleep(outageDelay + time.Second)
	r.pause(time.Minute)
}

func TestPauseExpiresNoLease(t *testing.T) {
	for _, pause := range []time.Duration{outageLease - time.Second, time.Hour} {
		playPauses(t, func(t *testing.T, r *pausableRelay, s scope) {
			r.accept([]report{{s, time.Now().UnixMilli()}})
			r.pause(pause)
			time.Sleep(3 * outageRepeat)
			if !r.isMarked(s) {
				t.Errorf("after a pause of %v, the mark was gone before a report could arrive", pause)
			}
			time.Sleep(2 * outageRepeat)
			if r.isMarked(s) {
				t.Errorf("after a pause of %v, the mark stays although nobody repeats it", pause)
			}
		})
	}
}

func TestResumedRelayRepeatsNoOutdatedReport(t *testing.T) {
	playPauses(t, func(t *testing.T, r *pausableRelay, s scope) {
		r.pauseDuringOutage(s)
		time.Sleep(time.Second)
		r.forget(s) // it learns of its successor
		time.Sleep(time.Second)
		r.set(false, s) // the topic returns
		time.Sleep(2 * time.Second)
		r.set(true, s)
		time.Sleep(time.Minute)
		if n := r.sent.Load(); n > 0 {
			t.Errorf("it reported the old outage %d times", n)
		}
	})
}

func TestResumedRelayReportsAnOutageThatGoesOn(t *testing.T) {
	playPauses(t, func(t *testing.T, r *pausableRelay, s scope) {
		r.pauseDuringOutage(s)
		for range 4 * outageLease / outageTick {
			if !r.isInherited(s) {
				t.Fatal("its own lease has expired")
			}
			time.Sleep(outageTick)
		}
		if r.sent.Load() == 0 {
			t.Error("it reports nothing any more")
		}
		r.pause(4 * time.Second)
		r.pause(6 * time.Second)
		if r.sent.Load() == 0 {
			t.Error("a second pause has prolonged the hold")
		}
	})
}

func TestTimeWithoutOutagesIsNoPause(t *testing.T) {
	playPauses(t, func(t *testing.T, r *pausableRelay, s scope) {
		r.set(true, s)
		time.Sleep(time.Minute)
		r.set(false, s)
		r.downSince(time.Now().Add(-time.Hour), s)
		time.Sleep(2 * outageTick)
		if r.sent.Load() == 0 {
			t.Error("an old outage was not reported at once")
		}
	})
}
