package topic

import (
	"slices"
	"sync"
	"time"
)

// behindReview is how often the relay asks whether it can vouch for a topic again.
const behindReview = 250 * time.Millisecond

// A proofTicker renews the proofs of all topics whose streams ask for pulses. Without such streams its
// timer does not run.
type proofTicker struct {
	mu      sync.Mutex
	readers map[*topic]pulseReaders
	// topics has the keys of readers, about in the order of their arrival. So the topics of one stream
	// are mostly renewed together.
	topics []*topic
	timer  *time.Timer // nil = it was never set
	due    time.Time   // of the timer; zero = it is not running
}

// pulseReaders counts the readers of a topic that ask for pulses.
type pulseReaders struct {
	count int
	index int // in proofTicker.topics
}

// add counts a reader that asks for pulses, and returns the topic's proof. The reader must be removed.
// It must not be called from an event loop.
func (k *proofTicker) add(t *topic) *proof {
	k.mu.Lock()
	if k.readers == nil {
		k.readers = map[*topic]pulseReaders{}
	}
	readers, isKnown := k.readers[t]
	if !isKnown {
		readers.index = len(k.topics)
		k.topics = append(k.topics, t)
	}
	readers.count++
	k.readers[t] = readers
	k.mu.Unlock()
	if t.audience.proof.Load() == nil {
		now := newStamp(time.Now())
		t.audience.proof.CompareAndSwap(nil, t.proofAfter(new(proof), now, t.vouches(), false))
		// The log may have changed meanwhile, or an upstream's pulse come, and found no proof to replace.
		t.amendProof()
		if t.audience.upstream.Load() != nil {
			t.announceProof(t.renewProof(now, t.vouches(), false))
		}
		k.schedule(t.nextReview())
	}
	return t.audience.proof.Load()
}

func (k *proofTicker) remove(t *topic) {
	k.mu.Lock()
	defer k.mu.Unlock()
	readers := k.readers[t]
	readers.count--
	if readers.count > 0 {
		k.readers[t] = readers
		return
	}
	last := len(k.topics) - 1
	moved := k.topics[last]
	k.topics[readers.index] = moved
	k.readers[moved] = pulseReaders{k.readers[moved].count, readers.index}
	k.topics = slices.Delete(k.topics, last, last+1)
	delete(k.readers, t)
	t.audience.proof.Store(nil)
	if len(k.readers) == 0 && k.timer != nil {
		k.timer.Stop()
		k.readers, k.topics, k.due = nil, nil, time.Time{}
	}
}

// schedule has tick run no later than at a time; zero = no need.
func (k *proofTicker) schedule(at time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	isEarlier := !at.IsZero() && (k.due.IsZero() || at.Before(k.due))
	if !isEarlier || len(k.readers) == 0 {
		return
	}
	k.due = at
	if k.timer == nil {
		k.timer = time.AfterFunc(time.Until(at), k.tick)
	} else {
		k.timer.Reset(time.Until(at))
	}
}

// tick renews the proofs that are due.
func (k *proofTicker) tick() { k.renew(false) }

// renewAll renews all proofs, due or not.
func (k *proofTicker) renewAll() { k.renew(true) }

func (k *proofTicker) renew(early bool) {
	k.mu.Lock()
	k.due = time.Time{}
	topics := slices.Clone(k.topics)
	k.mu.Unlock()

	// The topics of a mirror can be due at many different times, and each tick visits all of them.
	earliest := time.Now().Add(behindReview / 4)
	next := renewInSteps(topics, early)
	if !next.IsZero() && next.Before(earliest) {
		next = earliest
	}
	k.schedule(next)
}

// nextReview returns when renewProof should be called; zero = the topic has no proof.
func (t *topic) nextReview() time.Time {
	p := t.audience.proof.Load()
	if p == nil {
		return time.Time{}
	}
	if t.set.hasHandedOver() && !p.behind {
		return p.expiry()
	}
	if p.behind {
		return sooner(p.due, time.Now().Add(behindReview))
	}
	return p.due
}
