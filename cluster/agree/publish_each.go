package agree

import "time"

// PublishEach is Publish with an Answer for each entry, under consecutive tickets from ticket on.
// The entries travel together as far as a message holds them. If the last entry of a message is
// refused, the rest is too: otherwise a retry would commit it after its successors.
func (r *Relay) PublishEach(now time.Time, name string, entries []Entry, ticket uint64) {
	r.set(now)
	t := r.topic(name)
	full := t.outbox.lacksRoom(len(entries), r.cfg.Queue)
	for i := range entries {
		s := submission{ticket: ticket + uint64(i), entries: entries[i : i+1 : i+1], chained: i > 0}
		if full {
			r.decide(Answer{s.ticket, Result{Outcome: Full}})
		} else {
			r.accept(t, s)
		}
	}
	t.mark(r)
	r.forward(t)
	r.flush()
}

func (b *outbox) lacksRoom(events, most int) bool { return b.queued > 0 && b.queued+events > most }

// refuseChained refuses the submissions that continue one which was refused at the end of a message.
// The owner has ignored the messages after that one.
func (r *Relay) refuseChained(b *outbox, why Outcome) {
	if why == Committed || why == Duplicate || len(b.queue) == 0 || !b.queue[0].chained {
		return
	}
	if why == Conflict || why == IDTaken { // that concerns one event, and no retry commits it
		b.resendAll()
		return
	}
	for b.resendAll(); len(b.queue) > 0 && b.queue[0].chained; b.dropFirst() {
		r.decide(Answer{b.queue[0].ticket, Result{Outcome: why}})
	}
}
