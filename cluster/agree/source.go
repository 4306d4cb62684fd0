package agree

import (
	"maps"
	"slices"
	"time"
)

// Some topics are pulled from an origin only while somebody subscribes. The topic's owner pulls, wherever the subscribers are.
//
//	relay with subscribers ──Want──► owner ──Wanted──► its process, which asks the origin
//	                       ◄─Sourced─      ◄─Source───
//
// A relay repeats its Want from time to time, so that the owner notices when a relay is gone, and at once when there is a new owner. None of
// this changes the log, except that an empty log notes after which of the origin's ids it begins.

type (
	// Want says that the sender has subscribers for whom the topic must be pulled.
	Want struct {
		Topic
		ID    string // the last id of the first subscriber
		Known bool   // an owner has told the sender before that the origin has the topic
		Over  bool   // the sender has no subscribers any more
	}
	// Sourced answers Want with what the origin said. As a Decision, it tells this process.
	Sourced struct {
		Topic
		Status uint64 // see cluster.Sources
	}
	// Wanted tells the owner's process of a Want.
	Wanted struct {
		Topic string
		From  string // a relay, perhaps this one
		Want  Want
	}
)

func (Sourced) decision() {}
func (Wanted) decision()  {}

// wantState is what this relay has told the owner.
type wantState struct {
	id       string
	to       string // the relay that was told
	sent     instant
	answered bool // it has answered since
	known    bool // an owner has answered that the origin has the topic

	heldUntil instant // that answer waits until then, and until the log is complete; zero: it does not wait
}

// parentLag is how much later than the owner's answer its earlier events may arrive by way of a parent. The parent is
// in this relay's region.
const parentLag = 30 * time.Millisecond

// Want has the topic's owner pull it from the origin, until Unwant. Sourced tells what the origin says, once or more. The topic should be
// open.
func (r *Relay) Want(now time.Time, name, id string) {
	r.set(now)
	t := r.topic(name)
	t.want = &wantState{id: id}
	r.reconcile(t)
	r.flush()
}

// Unwant takes Want back.
func (r *Relay) Unwant(now time.Time, name string) {
	r.set(now)
	t := r.topics[name]
	if t == nil || t.want == nil {
		return
	}
	to := t.want.to
	t.want = nil
	r.tellWant(t, to, Want{Topic: Topic(name), Over: true})
	r.reconcile(t)
	r.flush()
}

// SetOriginID says after which of the origin's ids an empty log begins. Only the process of the topic's owner may call it.
func (r *Relay) SetOriginID(now time.Time, name, id string) {
	r.set(now)
	if t := r.topics[name]; t != nil && t.role == owner && t.target().head() == 0 {
		t.target().noteGone(goneEvent{id: id})
		t.mark(r)
		r.flush()
	}
}

// Source tells a relay that wants the topic what the origin says.
func (r *Relay) Source(now time.Time, name, to string, status uint64) {
	r.set(now)
	m := Sourced{Topic(name), status}
	if to != r.cfg.Name {
		r.send(to, m)
	} else if t := r.topics[name]; t != nil {
		r.onSourced(t, to, m)
	}
}

// requestPull tells the owner what is wanted here. At the owner, it tells this process what relays want, once it is clear where the log
// ends.
func (r *Relay) requestPull(t *topic) {
	if w := t.want; w != nil {
		r.releaseAnswer(t)
		to := t.source()
		switch {
		case t.role == owner:
			to = r.cfg.Name
		case to == "":
			to = t.knownOwner
		}
		again := r.cfg.Silence
		if w.answered {
			again = r.cfg.Linger / 3
		}
		if due := w.sent.Add(again); to == w.to && r.now.Before(due) {
			r.at(t, due)
		} else if r.reachable(to) {
			w.to, w.sent, w.answered = to, r.now, false
			r.tellWant(t, to, Want{Topic: Topic(t.name), ID: w.id, Known: w.known})
			r.in(t, r.cfg.Silence)
		}
	}
	if len(t.wants) > 0 && t.role == owner && t.opened && t.staged == nil && r.complete(t) {
		for _, from := range slices.Sorted(maps.Keys(t.wants)) {
			r.decide(Wanted{t.name, from, t.wants[from]})
		}
		clear(t.wants)
	}
}

func (r *Relay) tellWant(t *topic, to string, m Want) {
	switch {
	case to == r.cfg.Name:
		r.onWant(t, to, m)
	case r.reachable(to):
		r.send(to, m)
	}
}

// onWant notes what a relay wants. A relay that does not own the topic does not answer: the sender finds the owner, or asks again.
func (r *Relay) onWant(t *topic, from string, m Want) {
	if t.role != owner {
		return
	}
	if t.wants == nil {
		t.wants = map[string]Want{}
	}
	t.wants[from] = m
}

func (r *Relay) onSourced(t *topic, from string, m Sourced) {
	w := t.want
	if w == nil || w.to != from {
		return
	}
	w.answered = true
	if m.Status == 0 && !w.known {
		w.known, w.heldUntil = true, r.now
		if t.role == follower && t.up.parent != from {
			w.heldUntil = r.now.Add(parentLag)
		}
	}
	if m.Status == 0 && !w.heldUntil.IsZero() {
		r.releaseAnswer(t)
		return
	}
	w.heldUntil = 0 // a held answer is outdated now
	r.decide(m)
}

// releaseAnswer tells this process that the topic is open, once the events that the owner committed before its answer
// are here. The standby and the owner's own followers get them ahead of the answer, on the same link, unless they are
// still copying the log.
func (r *Relay) releaseAnswer(t *topic) {
	w := t.want
	switch {
	case w.heldUntil.IsZero() || !r.complete(t):
	case r.now.Before(w.heldUntil):
		r.at(t, w.heldUntil)
	default:
		w.heldUntil = 0
		r.decide(Sourced{Topic: Topic(t.name)})
	}
}
