package cluster

import (
	"cmp"
	"context"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

// maxRoundLogs is how many logs of a batch commit side by side. It bounds how long one step of the
// protocol keeps other publishers and the links waiting.
const maxRoundLogs = 2048

// CommitBatch commits events to many logs side by side, and sets the outcome of each. The events of
// one log must be adjacent, and keep their order. Their bodies must never change afterwards. Keys and
// errors are those of Commit.
func (n *Node) CommitBatch(ctx context.Context, batch []ringbuf.Submission) {
	err := cmp.Or(n.checkExpect(), n.CheckOwners())
	if err == nil && len(batch) > 0 {
		defer n.historyWriter.awaitWrite()
	}
	for err == nil && len(batch) > 0 {
		var runs []int // how many events each log has
		size := 0
		for size < len(batch) && len(runs) < maxRoundLogs {
			first := size
			for size < len(batch) && batch[size].Log == batch[first].Log {
				size++
			}
			runs = append(runs, size-first)
		}
		err = n.commitRound(ctx, batch[:size], runs)
		batch = batch[size:]
	}
	for i := range batch {
		batch[i].Err = err
	}
}

// commitRound returns an error if further rounds should not be tried.
func (n *Node) commitRound(ctx context.Context, round []ringbuf.Submission, runs []int) (err error) {
	entries := make([]agree.Entry, len(round))
	for i := range round {
		entries[i] = entryOf(&round[i])
		round[i].Err = ErrNoOwner // until the answer comes
	}
	answers := make(chan agree.Answer, len(round))
	var firstTicket uint64
	n.runOrPost(func() {
		firstTicket = n.issueTickets(len(entries), answers)
		at := 0
		for _, size := range runs {
			n.relay.PublishEach(n.now, round[at].Log, entries[at:at+size], firstTicket+uint64(at))
			at += size
		}
	})
	for range round {
		var a agree.Answer
		if len(answers) > 0 { // an outcome that is known wins over a cancellation
			a = <-answers
		} else {
			select {
			case a = <-answers:
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-n.ended:
				return ErrClosed
			}
		}
		setOutcome(&round[a.Ticket-firstTicket], a.Result)
		if a.Result.Outcome == agree.Timeout {
			err = ErrNoOwner
		}
	}
	return err
}

func entryOf(s *ringbuf.Submission) agree.Entry {
	if s.Entry.Body == nil {
		return agree.Entry{Kind: agree.End}
	}
	e := agree.Entry{ID: s.Entry.ID, Body: s.Entry.Body}
	if s.Entry.Last {
		e.Kind = agree.Last
	}
	if s.Key != "" {
		e.Key, e.Number = agree.KeyOf(s.Key), s.Number
	}
	return e
}

func setOutcome(s *ringbuf.Submission, res agree.Result) {
	switch s.Err = refusal(s.Log, res.Outcome); {
	case s.Entry.Body == nil && res.Outcome == agree.Ended:
		s.Err = nil
	case s.Err != nil:
	case s.Entry.Body == nil:
		s.Fresh = true
	default: // without a key, a duplicate comes from this relay's own retry
		s.ID, s.Fresh = visibleID(res), res.Fresh > 0 || s.Key == ""
		s.Outdated = res.Outdated
	}
}
