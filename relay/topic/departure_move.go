package topic

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"freshet/origin/sse"
	"freshet/relay/internal/move"
)

// moves is the departure of the streams that end with freshet.move. Their clients wait for no retry,
// so it takes at least as long as the departure of the others and their retries together.
type moves struct {
	departure
	plan     atomic.Pointer[movePlan] // nil = the relay does not drain
	handover atomic.Pointer[movePlan] // nil = no other process has taken over

	movers, others atomic.Int64 // Subscribers whose streams do and do not end with freshet.move
}

// count adds a Subscriber of that rank, or subtracts it.
func (m *moves) count(rank uint8, sign int64) {
	if mannerOf(rank) == move.Never {
		m.others.Add(sign)
	} else {
		m.movers.Add(sign)
	}
}

// HasOnlyMovers reports whether there are streams, and all of them end with freshet.move.
func (s *Set) HasOnlyMovers() bool { return s.moves.movers.Load() > 0 && s.moves.others.Load() == 0 }

// A movePlan spreads reconnects evenly over a period.
type movePlan struct {
	period time.Duration
	// window is the part of the period in which the relay can keep streams. Clients wait out the rest.
	window time.Duration
}

// delay returns how long the client of a rank waits once its stream has ended.
func (p *movePlan) delay(rank uint8) time.Duration {
	withinStep := rand.N(p.period/departureSteps + 1)
	return (p.period-p.window)*time.Duration(rank)/ranks + withinStep
}

// A rank also says in which manner its stream leaves: even ranks never move, and the odd ones alternate.
func mannerOf(rank uint8) move.Manner {
	return [...]move.Manner{move.Never, move.InTurn, move.Never, move.AtHandover}[rank%4]
}

// rankWith returns a neighbour of rank that has the manner.
func rankWith(rank uint8, manner move.Manner) uint8 {
	switch manner {
	case move.InTurn:
		return rank&^3 | 1
	case move.AtHandover:
		return rank | 3
	}
	return rank &^ 1
}

// moveSlowdown is how many times slower than other clients those leave that move to another relay. They
// lose nothing by staying, and are marked if they have to queue there.
const moveSlowdown = 2

// beginMoves starts the moves of a drain that may take most.
func (s *Set) beginMoves(subscribers int, most time.Duration) {
	spread := move.Spread(s.config.LeastRetry, int64(subscribers))
	window := departureWindow(subscribers, most)
	switch {
	case s.hasHandedOver(): // the streams that stay get no events
		window = min(most, window+spread)
	case !s.logs.isSingle: // at a single relay, clients have nowhere to move, and publishers wait for the restart
		window = min(most, moveSlowdown*window+spread)
	}
	s.moves.plan.Store(&movePlan{period: max(window, spread), window: window})
	s.background.Go(func() { s.moves.runOver(window, s.wakeDespiteCoalescing, s.running.Done()) })
}

// HandOver is called before another process takes the logs over. Streams get a last pulse, since this
// one cannot vouch for anything later. subscribers is their number.
func (s *Set) HandOver(subscribers int) {
	s.ticker.renewAll()
	s.moves.handover.Store(&movePlan{period: move.Spread(s.config.LeastRetry, int64(subscribers))})
	s.wakeDespiteCoalescing()
}

func (s *Set) hasHandedOver() bool { return s.moves.handover.Load() != nil }

func (s *Set) wakeDespiteCoalescing() {
	s.each(func(t *topic) {
		t.audience.wake()
		if t.rule().Coalesce > 0 {
			t.audience.sweep()
		}
	})
}

// sendsAway returns the ending with which the stream of a rank must leave the relay now, if any.
func (s *Set) sendsAway(rank uint8) Ending {
	if mannerOf(rank) != move.Never {
		if s.movePlanOf(rank) != nil {
			return EndingDrain
		}
		if s.drain.isForEverybody() {
			return notEnding
		}
	}
	switch {
	case !s.drain.includes(rank):
		return notEnding
	case s.drain.isForEverybody():
		return EndingDrain
	}
	return EndingRebalance
}

// movePlanOf returns the plan by which a rank moves now; nil = it is not its turn.
func (s *Set) movePlanOf(rank uint8) *movePlan {
	if mannerOf(rank) == move.AtHandover && s.hasHandedOver() {
		return s.moves.handover.Load()
	}
	if s.moves.includes(rank) {
		return s.moves.plan.Load()
	}
	return nil
}

// moveDelay returns how long the client of a rank waits after freshet.move. It returns false if a
// stream with that ending gets no such event.
func (s *Set) moveDelay(rank uint8, why Ending) (delay time.Duration, ok bool) {
	switch plan := s.movePlanOf(rank); {
	case mannerOf(rank) == move.Never:
		return 0, false
	case why == EndingDrain && plan != nil:
		return plan.delay(rank), true
	case why == EndingRebalance: // only a small share of the clients leaves at a time
		drawn := s.config.Retry() - s.config.LeastRetry
		return time.Duration(float64(drawn) * mostReleased), true
	}
	return 0, false
}

// appendEnding appends the last items of the stream to a batch.
func (s *Stream) appendEnding(b *batch) {
	closing := Item{Kind: ItemClose, Ending: s.ending}
	if delay, ok := s.moveDelay(); ok {
		closing.Data = strconv.AppendInt(nil, delay.Milliseconds(), 10)
		b.item = Item{Kind: ItemControl, Type: sse.TypeMove, Data: fmt.Appendf(nil, `{"in":%s}`, closing.Data)}
		b.text = s.encoder.Append(b.text, &b.item)
	} else if s.ending != EndingTopic && s.ending != EndingLoss && s.ending != endingSegment {
		closing.Retry = s.set.config.Retry()
	}
	b.item = closing
	b.text = s.encoder.Append(b.text, &b.item)
}

func (s *Stream) moveDelay() (delay time.Duration, ok bool) {
	for i := range s.readers {
		if sub := s.readers[i].sub; sub != nil { // all have the same rank
			return s.set.moveDelay(sub.rank, s.ending)
		}
	}
	return 0, false
}
