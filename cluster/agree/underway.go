package agree

import "time"

// Underway says that part of a long message about a topic has gone to another relay, or has come from there. Whoever waits for the
// message or for its answer goes on waiting, however slow the network is. The link notices if the other relay dies.
func (r *Relay) Underway(now time.Time, peer, name string) {
	r.set(now)
	t := r.topics[name]
	if t == nil {
		return
	}
	r.renewTurn(t)
	if o := t.own; o != nil && o.standby == peer && len(o.flight) > 0 {
		o.flight[0].at = r.now
	}
	if c := t.cand; c != nil && c.fetchFrom == peer {
		c.until = r.now.Add(r.cfg.Silence)
	}
	if u := &t.up; u.parent == peer && !u.begun {
		u.asked = r.now
	}
	if t.offer.isAt(peer) {
		t.offer.sent = r.now
	}
	if t.outbox.to == peer {
		t.outbox.sent = r.now
	}
}

// About returns the topic of a message of which only the beginning has come; ok is false if the name is not complete.
func About(b []byte) (topic string, ok bool) {
	if len(b) == 0 {
		return "", false
	}
	c := &coder{buf: b, at: 1, reading: true}
	c.text(&topic)
	return topic, c.err == nil
}
