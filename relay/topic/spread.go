package topic

import "time"

const (
	// stepTopics is how many topics periodic work visits between two pauses. That takes well under a millisecond.
	stepTopics = 128
	// stepInterval is the time from one step to the next, unless spreadTime needs a shorter one.
	stepInterval = 2 * time.Millisecond
	// spreadTime is when the last step begins at the latest, unless the work takes longer. It is shorter than
	// the delay of a sweep, so that a stream of several topics finds all their proofs renewed.
	spreadTime = 80 * time.Millisecond
)

// A spread is the schedule of periodic work on many topics. In its pauses, the processor and the locks are
// free for events. Yielding would not do: Go polls the network only when a processor has nothing to run.
type spread struct {
	began    time.Time
	perTopic time.Duration
}

func newSpread(topics int) spread {
	return spread{time.Now(), min(stepInterval/stepTopics, spreadTime/time.Duration(max(1, topics)))}
}

// due returns when the work may go on after so many topics.
func (s spread) due(done int) time.Time { return s.began.Add(time.Duration(done) * s.perTopic) }

func (s spread) pause(done int) { time.Sleep(time.Until(s.due(done))) }

// isLate reports whether the work has fallen behind by more than a few steps.
func (s spread) isLate(done int) bool { return time.Since(s.due(done)) > 4*stepInterval }

// eachInSteps is each for periodic work. It takes up to spreadTime longer.
func (s *Set) eachInSteps(do func(*topic)) {
	topics := s.all()
	schedule := newSpread(len(topics))
	for done, t := range topics {
		if done%stepTopics == 0 {
			schedule.pause(done)
		}
		do(t)
	}
}
