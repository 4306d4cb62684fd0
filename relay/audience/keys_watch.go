package audience

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// thisRelay is the name under which a relay asks itself. No other has it.
const thisRelay = ""

// A watch sums up the keys of one scope over all relays, while it has readers.
type watch struct {
	// Static after construction.
	keys    *Keys
	scope   Scope
	id      string
	changed chan struct{} // notified or readers has changed

	// Guarded by keys.mu.
	readers  map[*KeyReader]func()
	notified map[string]bool // relays with new keys

	mu     sync.Mutex
	counts *counts // guarded by mu; nil = the first round is not over
}

// A KeyReader reads how many subscribers the keys of a scope have, at all relays and mirrors.
type KeyReader struct {
	watch *watch
	at    place
}

// Read returns a KeyReader, which must be closed. wake is called after each change, and at least once a
// second. It must not block.
func (k *Keys) Read(scope Scope, wake func()) (*KeyReader, error) {
	if _, err := k.local(scope); err != nil {
		return nil, err
	}
	id := scope.ID()
	k.mu.Lock()
	defer k.mu.Unlock()
	w := k.watches[id]
	if w == nil {
		w = &watch{keys: k, scope: scope, id: id, changed: make(chan struct{}, 1)}
		w.readers, w.notified = map[*KeyReader]func(){}, map[string]bool{}
		k.watches[id] = w
		k.config.Run(w.run)
	}
	r := &KeyReader{watch: w}
	w.readers[r] = wake
	return r, nil
}

// Close ends the reading.
func (r *KeyReader) Close() {
	w := r.watch
	w.keys.mu.Lock()
	defer w.keys.mu.Unlock()
	delete(w.readers, r)
	signal(w.changed)
}

// Ready reports whether each relay has been asked once.
func (r *KeyReader) Ready() bool {
	r.watch.mu.Lock()
	defer r.watch.mu.Unlock()
	return r.watch.counts != nil
}

// Next is Reader.Next for keys. A count can also be Refused. A key that lingers keeps its last count,
// or has 1 if only a page has asked for it.
func (r *KeyReader) Next(take func(key string, subscribers int) (more bool)) bool {
	w := r.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.counts == nil || w.counts.follow(&r.at, take)
}

// Notified says that a relay has new keys in a scope. It is then asked at once.
func (k *Keys) Notified(relay, scopeID string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if w := k.watches[scopeID]; w != nil {
		w.notified[relay] = true
		signal(w.changed)
	}
}

// A reply is the outcome of one question.
type reply struct {
	relay  string
	answer KeyAnswer
	err    error
}

// firstRoundTimeout is how long the first counts wait for a slow relay.
const firstRoundTimeout = 300 * time.Millisecond

// run asks every relay once a second, and one that has new keys at once. Each relay has its own
// question under way, so that a dead one delays no other.
func (w *watch) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var questions sync.WaitGroup
	defer questions.Wait()
	defer cancel()

	sums := newKeyTotals(w.scope)
	replies := make(chan reply)
	due, asking := map[string]bool{}, map[string]bool{}
	w.addAll(due)
	tick := time.NewTicker(every)
	defer tick.Stop()
	firstRound := time.After(firstRoundTimeout)
	for {
		for relay := range due {
			if !asking[relay] {
				asking[relay] = true
				delete(due, relay)
				q := KeyQuestion{Scope: w.scope, After: sums.next(relay)}
				questions.Go(func() { w.ask(ctx, relay, q, replies) })
			}
		}
		wake := false
		select {
		case <-ctx.Done():
			return
		case <-w.changed:
			if !w.takeNotices(due) {
				return
			}
		case <-tick.C:
			w.addAll(due)
			sums.expire(time.Now())
			wake = true
		case <-firstRound:
			firstRound, wake = nil, true
		case r := <-replies:
			delete(asking, r.relay)
			if r.err == nil {
				sums.learn(r.relay, r.answer.Report, time.Now())
			}
			if r.answer.More {
				due[r.relay] = true
			}
			if firstRound != nil && len(asking)+len(due) == 0 {
				firstRound, wake = nil, true
			}
		}
		if firstRound == nil && (w.publish(sums) || wake) {
			w.wakeReaders()
		}
	}
}

func (w *watch) addAll(due map[string]bool) {
	due[thisRelay] = true
	if peers := w.keys.config.Peers; peers != nil {
		for _, relay := range peers.Names() {
			due[relay] = true
		}
	}
}

func (w *watch) ask(ctx context.Context, relay string, q KeyQuestion, replies chan<- reply) {
	r := reply{relay: relay}
	if relay == thisRelay {
		r.answer, r.err = w.keys.Answer(q)
	} else {
		r.answer, r.err = w.keys.config.Peers.Ask(ctx, relay, q)
	}
	select {
	case replies <- r:
	case <-ctx.Done():
	}
}

// takeNotices adds the relays with new keys to due. It ends the watch and returns false if no reader is left.
func (w *watch) takeNotices(due map[string]bool) bool {
	w.keys.mu.Lock()
	defer w.keys.mu.Unlock()
	if len(w.readers) == 0 {
		delete(w.keys.watches, w.id)
		return false
	}
	maps.Copy(due, w.notified)
	clear(w.notified)
	return true
}

// publish gives the totals to the readers, and reports whether any has changed.
func (w *watch) publish(sums *keyTotals) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if w.counts == nil {
		w.counts = newCounts(mostKeys(w.scope), now)
	}
	before := w.counts.version
	sums.update(w.counts, now)
	return w.counts.version != before
}

func (w *watch) wakeReaders() {
	w.keys.mu.Lock()
	wakers := slices.Collect(maps.Values(w.readers))
	w.keys.mu.Unlock()
	for _, wake := range wakers {
		wake()
	}
}
