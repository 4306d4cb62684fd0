package audience

import (
	"time"

	"freshet/relay/internal/interest"
)

// keyTotals are the counts of a scope's keys over all relays. Unlike topics, keys linger at the relay
// that had their subscribers. They linger here only if that relay has fallen silent or restarted.
type keyTotals struct {
	most    int
	linger  time.Duration
	relays  map[string]*relayKeys
	keys    map[string]*keyTotal
	changed []*keyTotal // since the last update, in order
	orphans map[*keyTotal]time.Time
}

// relayKeys has the answers of one relay.
type relayKeys struct {
	counts  map[*keyTotal]int
	next    string
	heard   time.Time
	skipped bool // a key did not fit since its last whole answer
}

// A keyTotal is one key.
type keyTotal struct {
	key       string
	sum       int // subscribers
	lingering int // relays
	refusing  int // relays
	told      int // the count that readers have got
	queued    bool
}

// relayTimeout is how long a relay's keys count without an answer. After that they linger.
const relayTimeout = 3 * time.Second

func newKeyTotals(s Scope) *keyTotals {
	return &keyTotals{
		most:    mostKeys(s),
		linger:  s.Linger,
		relays:  map[string]*relayKeys{},
		keys:    map[string]*keyTotal{},
		orphans: map[*keyTotal]time.Time{},
	}
}

// next returns KeyQuestion.After for a relay.
func (ts *keyTotals) next(relay string) string {
	r := ts.relays[relay]
	if r == nil || r.skipped && len(ts.keys) < ts.most*9/10 {
		return ""
	}
	return r.next
}

// learn adds the answer of a relay.
func (ts *keyTotals) learn(relay string, a interest.Report, now time.Time) {
	r := ts.relays[relay]
	if r == nil && a.After != "" { // it has expired while the question was under way
		return
	}
	if r == nil {
		r = &relayKeys{counts: map[*keyTotal]int{}}
		ts.relays[relay] = r
	}
	if a.After == "" {
		ts.orphan(r, now)
		r.skipped = false
	}
	r.next, r.heard = a.Next, now
	for _, c := range a.Counts {
		t := ts.keys[c.Key]
		if t == nil && len(ts.keys) >= ts.most {
			r.skipped = true
			continue
		}
		if t == nil {
			t = &keyTotal{key: c.Key}
			ts.keys[c.Key] = t
		}
		if c.N > 0 {
			delete(ts.orphans, t) // it will linger at that relay
		}
		ts.set(r, t, c.N)
	}
}

// orphan takes a relay's counts away, and lets its keys linger: their viewers are about to reconnect.
func (ts *keyTotals) orphan(r *relayKeys, now time.Time) {
	for t, count := range r.counts {
		if count != interest.Refused {
			ts.orphans[t] = now.Add(ts.linger)
		}
		ts.set(r, t, 0)
	}
}

func (ts *keyTotals) set(r *relayKeys, t *keyTotal, count int) {
	t.add(r.counts[t], -1)
	t.add(count, +1)
	r.counts[t] = count
	if count == 0 {
		delete(r.counts, t)
	}
	ts.queue(t)
}

// add adds a relay's count, or with the sign -1 takes it away.
func (t *keyTotal) add(count, sign int) {
	switch count {
	case interest.Lingering:
		t.lingering += sign
	case interest.Refused:
		t.refusing += sign
	default:
		t.sum += sign * count
	}
}

func (ts *keyTotals) queue(t *keyTotal) {
	if !t.queued {
		t.queued = true
		ts.changed = append(ts.changed, t)
	}
}

// expire drops the silent relays, and the keys that have lingered here long enough.
func (ts *keyTotals) expire(now time.Time) {
	for name, r := range ts.relays {
		if now.Sub(r.heard) >= relayTimeout {
			ts.orphan(r, now)
			delete(ts.relays, name)
		}
	}
	for t, until := range ts.orphans {
		if !now.Before(until) {
			delete(ts.orphans, t)
			ts.queue(t)
		}
	}
}

// update passes the changes on.
func (ts *keyTotals) update(c *counts, now time.Time) {
	for _, t := range ts.changed {
		t.queued = false
		_, isOrphan := ts.orphans[t]
		switch {
		case t.sum > 0:
			t.told = t.sum
		case t.lingering > 0 || isOrphan:
			t.told = max(t.told, 1)
		case t.refusing > 0:
			t.told = Refused
		default:
			t.told = 0
			delete(ts.keys, t.key)
		}
		c.set(t.key, t.told, now)
	}
	ts.changed = nil
	c.tidy(now)
}
