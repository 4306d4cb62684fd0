// Package spread puts pauses into periodic work on many topics.
//
// In a pause, the processor and the locks are free for events. Yielding would not do: Go polls the
// network only when a processor has nothing to run.
package spread

import (
	"iter"
	"time"
)

const (
	// Step is how many topics the work visits between two pauses. That takes well under a millisecond.
	Step = 128
	// Longest is when the last step begins at the latest, unless the work takes longer. It is shorter than
	// the delay of a sweep, so that a stream of several topics finds all their proofs renewed.
	Longest = 80 * time.Millisecond

	// stepInterval is the time from one step to the next, unless Longest needs a shorter one.
	stepInterval = 2 * time.Millisecond
)

// A Schedule says when each step may begin.
type Schedule struct {
	began    time.Time
	perTopic time.Duration
}

// Begin returns the schedule for work that begins now.
func Begin(topics int) Schedule {
	return Schedule{time.Now(), min(stepInterval/Step, Longest/time.Duration(max(1, topics)))}
}

// due returns when the work may go on after so many topics.
func (s Schedule) due(done int) time.Time { return s.began.Add(time.Duration(done) * s.perTopic) }

// Pause waits until the work may go on after so many topics.
func (s Schedule) Pause(done int) { time.Sleep(time.Until(s.due(done))) }

// IsLate reports whether the work has fallen behind by more than a few steps.
func (s Schedule) IsLate(done int) bool { return time.Since(s.due(done)) > 4*stepInterval }

// Values is slices.Values with a pause after each Step.
func Values[T any](topics []T) iter.Seq[T] {
	return func(yield func(T) bool) {
		schedule := Begin(len(topics))
		for done, t := range topics {
			if done%Step == 0 {
				schedule.Pause(done)
			}
			if !yield(t) {
				return
			}
		}
	}
}
