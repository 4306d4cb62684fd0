package agree

import "slices"

// Whoever has ended a topic must find it ended at the same relay. But the owner's answer can overtake
// the end, which comes with the log, perhaps through another relay. So the Answer waits for Over.

// endAnswer is the answer to an End, an Erase or a Last that the owner has committed.
type endAnswer struct {
	Answer
	erases bool
	until  instant // the submission's deadline
}

// answerSubmission decides the Answer to a submission, or holds it for releaseEndAnswers.
func (r *Relay) answerSubmission(t *topic, s *submission, res Result) {
	answer := Answer{s.ticket, res}
	kind := s.entries[len(s.entries)-1].Kind
	asksForEnd := kind == End || kind == Erase || kind == Last
	succeeded := res.Outcome == Committed || res.Outcome == Duplicate || res.Outcome == Ended
	switch {
	case !asksForEnd || !succeeded:
		r.decide(answer)
	case t.role == follower && t.up.parent == "" && !t.opened:
		// Nothing is shown here. A reader gets the log from the owner, since the region's parent may lag.
		t.up.skipRegional = true
		r.decide(answer)
	default:
		held := append(r.endAnswers[t.name], endAnswer{answer, kind == Erase, s.until})
		put(&r.endAnswers, t.name, held)
		t.mark(r)
	}
}

// releaseEndAnswers decides the answers whose end this process was told, and overdue ones. Those
// keep their result: the end is committed, and a retry of a last event would be refused.
func (r *Relay) releaseEndAnswers(t *topic) {
	held := r.endAnswers[t.name]
	if len(held) == 0 {
		return
	}
	held = slices.DeleteFunc(held, func(a endAnswer) bool {
		isShown := t.over.Erased() || t.over != 0 && !a.erases
		if !isShown && r.now.Before(a.until) {
			r.at(t, a.until)
			return false
		}
		r.decide(a.Answer)
		return true
	})
	if len(held) == 0 {
		delete(r.endAnswers, t.name)
	} else {
		r.endAnswers[t.name] = held
	}
}
