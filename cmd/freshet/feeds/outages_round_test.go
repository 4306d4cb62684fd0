package feeds

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

type noDisplay struct{ statusDisplay }

func (noDisplay) SourceDown(string, string, time.Time) {}
func (noDisplay) SourceUp(string, string)              {}

// playRounds tells a story of a reported outage. The other relays take latency to answer each round.
func playRounds(t *testing.T, latency time.Duration, tell func(t *testing.T, o *outages, s scope)) {
	synctest.Test(t, func(t *testing.T) {
		o, s := &outages{display: noDisplay{}}, scope{"f", "t"}
		ctx, cancel := context.WithCancel(t.Context())
		go o.run(ctx, func(reports []report) {
			if len(reports) > 0 {
				time.Sleep(latency)
			}
		})
		o.set(false, s)
		time.Sleep(outageDelay + time.Second/2)
		tell(t, o, s)
		cancel()
		time.Sleep(time.Minute)
	})
}

func TestFirstResponseWaitsUntilTheMarkIsWithdrawn(t *testing.T) {
	const latency = 20 * time.Millisecond
	playRounds(t, latency, func(t *testing.T, o *outages, s scope) {
		o.set(true, s)
		synctest.Wait() // the round has begun
		began := time.Now()
		o.awaitShown(t.Context(), s)
		if waited := time.Since(began); waited != latency {
			t.Errorf("it waited for %v, and the others showed the mark for %v", waited, latency)
		}
		if o.isMarked(s) {
			t.Error("it is still marked")
		}
	})
}

func TestPausedRelayDelaysAFirstResponseByTwoRounds(t *testing.T) {
	const askTimeout = time.Second
	playRounds(t, askTimeout, func(t *testing.T, o *outages, s scope) {
		began := time.Now()
		o.awaitShown(t.Context(), s)
		if waited := time.Since(began); waited > 2*askTimeout {
			t.Errorf("it waited for %v", waited)
		}
	})
}

type lateFailure struct{ error }

func (lateFailure) Late() bool { return true }

func TestLateFeedIsDownSinceItsOldestMessageCame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, s := &outages{display: noDisplay{}}, scope{"f", "t"}
		o.noteHealth(nil, s)
		o.noteHealth(lateFailure{}, s)
		if age := time.Since(o.since(s)); age != 5*time.Second || o.down() != 1 {
			t.Errorf("%v scopes are down, since %v", o.down(), age)
		}
	})
}
