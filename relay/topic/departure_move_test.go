package topic

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/sse"
	"freshet/relay/internal/move"
	"freshet/relay/push"
)

// delayOf returns the delay in the freshet.move with which a stream ends.
func delayOf(t *testing.T, stream []byte) time.Duration {
	t.Helper()
	_, data, found := strings.Cut(string(stream), "event: "+sse.TypeMove+"\ndata: ")
	var notice struct{ In *int64 }
	if !found || json.Unmarshal([]byte(data), &notice) != nil || notice.In == nil {
		t.Fatalf("want freshet.move as the end of the stream, got %q", stream)
	}
	return time.Duration(*notice.In) * time.Millisecond
}

func TestAStreamThatMovesIsServedUntilItsTurn(t *testing.T) {
	eachKindOfStream(t, func(t *testing.T, req Request) {
		s, _ := newPulsingSet(t)
		setKey(t, s, "q", "a", "0")
		released := view(t, s, req, "q")
		req.Move = move.InTurn
		v := view(t, s, req, "q")
		v.news()
		released.news()
		subscriberOf(v.body).rank = rankWith(ranks/2, move.InTurn)

		s.Drain(2, time.Minute)
		released.read()
		if !released.ended || !strings.HasSuffix(string(released.text()), "retry: 2000\n") {
			t.Errorf("a client that does not move got %q", released.text())
		}
		setKey(t, s, "q", "a", "1")
		v.expect(500*time.Millisecond, "a=1")
		v.expect(time.Second, "move")
		if delay := delayOf(t, v.text()); !v.ended || delay > 50*time.Millisecond {
			t.Errorf("ended: %v, delay: %v", v.ended, delay)
		}
	})
}

func TestASingleRelayKeepsStreamsOnlyForASuccessor(t *testing.T) {
	for _, hasSuccessor := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := newPulsingSet(t)
			s.logs.isSingle = true
			v := view(t, s, Request{Move: move.InTurn}, "q")
			subscriberOf(v.body).rank = rankWith(ranks/2, move.InTurn)
			if hasSuccessor {
				s.HandOver(1)
			}
			s.Drain(1, time.Minute)
			synctest.Wait()
			v.read()
			if v.ended == hasSuccessor {
				t.Fatalf("with a successor: %v; the stream has ended at once: %v", hasSuccessor, v.ended)
			}
			if !hasSuccessor && delayOf(t, v.wire) < 900*time.Millisecond {
				t.Errorf("the delay is %v, want half of retry, so that the crowd is still spread", delayOf(t, v.wire))
			}
		})
	}
}

func subscriberOf(body push.Body) *Subscriber {
	switch s := body.(type) {
	case *Stream:
		return s.readers[0].sub
	case *gzipSubscriber:
		return &s.Subscriber
	}
	return body.(*Subscriber)
}

func TestRebalancingMovesStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t)
		v := view(t, s, Request{Move: move.InTurn}, "q")
		for i := 0; i < 8 && !v.ended; i++ {
			s.Release(mostReleased)
			v.read()
		}
		if delay := delayOf(t, v.wire); delay > time.Second || !push.WantsReconnect(v.body) {
			t.Errorf("the delay is %v, and the client may keep its connection", delay)
		}
	})
}

func TestAProcessThatHasHandedOverVouchesForNothingLater(t *testing.T) {
	eachKindOfStream(t, func(t *testing.T, req Request) {
		s, _ := newPulsingSet(t)
		setKey(t, s, "q", "a", "1")
		req.Move = move.InTurn
		v := view(t, s, req, "q")
		req.Move = move.AtHandover
		overPackets := view(t, s, req, "q")
		overPackets.news()
		v.expect(2*time.Second, "open, state, a=1, pulse 0s")

		s.HandOver(2)
		overPackets.expect(0, ":2s, move")
		v.expect(4900*time.Millisecond, ":2s")
		v.expect(200*time.Millisecond, "pulse 7s behind=q")
		v.expect(3*time.Second, ":9s")
	})
}

func TestATopicThatIsJoinedAfterAHandoverIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t)
		s.HandOver(0)
		view(t, s, Request{}, "q").expect(0, "open, state, pulse 0s behind=q")
	})
}

// returnTimes drains a relay with so many clients, and returns when they reconnect, in order.
func returnTimes(t *testing.T, clients int, drain time.Duration, manner move.Manner) (times []time.Duration) {
	s, _ := newPulsingSet(t)
	var waiting []uint8
	for range clients {
		waiting = append(waiting, s.drain.drawRank(manner))
	}
	began, spread := time.Now(), move.Spread(s.config.LeastRetry, int64(clients))
	go s.Drain(clients, drain)
	for ; len(waiting) > 0; time.Sleep(10 * time.Millisecond) {
		synctest.Wait()
		if time.Since(began) > drain+10*time.Millisecond {
			t.Fatalf("%d clients are left after the drain", len(waiting))
		}
		var isOver [ranks]bool
		for rank := range isOver {
			isOver[rank] = s.sendsAway(uint8(rank)) == EndingDrain
		}
		waiting = slices.DeleteFunc(waiting, func(rank uint8) bool {
			if !isOver[rank] {
				return false
			}
			delay, moves := s.moveDelay(rank, EndingDrain)
			if !moves {
				delay = rand.N(spread) // the random part of a retry
			}
			times = append(times, time.Since(began)+delay)
			return true
		})
	}
	slices.Sort(times)
	return times
}

// densest returns the most times that lie within one window.
func densest(times []time.Duration, window time.Duration) (most int) {
	for i, at := range times {
		end, _ := slices.BinarySearch(times, at+window)
		most = max(most, end-i)
	}
	return most
}

func TestMovesAreNoDenserThanRetries(t *testing.T) {
	const clients = 5000
	// Where the drain cuts the moves short, both crowds have the same density but for chance.
	for drain, tolerance := range map[time.Duration]float64{27 * time.Second: 1, 4 * time.Second: 1.25, time.Second: 1.25} {
		t.Run(fmt.Sprint(drain), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				retries, moves := returnTimes(t, clients, drain, move.Never), returnTimes(t, clients, drain, move.InTurn)
				for _, window := range []time.Duration{500 * time.Millisecond, time.Second} {
					if got, most := densest(moves, window), densest(retries, window); float64(got) > tolerance*float64(most) {
						t.Errorf("%d clients move within %v, where at most %d retry", got, window, most)
					}
				}
			})
		})
	}
}

// Pages are marked if they move faster than the other relays admit them.
func TestMovesOfACrowdUseTheWholeDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		moves := returnTimes(t, 15_000, 27*time.Second, move.InTurn)
		if got := densest(moves, 5*time.Second) / 5; got > 650 {
			t.Errorf("%d clients move in a second, want about 555", got)
		}
	})
}
