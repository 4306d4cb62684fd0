package interest

import (
	"container/list"
	"math"
	"net/netip"
	"strings"
	"sync"
	"time"
)

// A Rule says what a Table counts. Its functions are called with the table's lock held.
type Rule struct {
	Topics  []string              // the streams of all of them count
	Allows  func(key string) bool // other keys are Refused, and take nothing of a share
	MaxKeys int                   // a client's share is a part of this
	Linger  time.Duration

	// NewKey is called when a key becomes wanted.
	NewKey func()
	// Capped is called when a client's key is left out, because of its share or the table's size.
	Capped func(client netip.Addr, most int, mirror bool)
}

// Counts that are no numbers of subscribers.
const (
	Lingering = -1 // the key is wanted, and has no subscriber
	Refused   = -2 // a client names the key, and the rule does not allow it
)

// Bounds of a table.
const (
	leastShare       = 50
	leastEntries     = 20_000 // wanted keys; twice Rule.MaxKeys if that is more
	maxRefused       = 1000   // keys that are reported as Refused
	maxRefusedOfEach = 50     // of one stream or mirror
)

// A Table counts the keys of some topics.
type Table struct {
	// Static after construction.
	registry *Registry
	rule     Rule

	// Guarded by mu.
	mu       sync.Mutex
	entries  map[string]*entry // of allowed keys
	refused  map[string]*entry
	changed  []*entry // since the last call of Changes, in order
	clients  map[netip.Addr]*client
	capped   map[*client]bool // those with keys that are left out
	expiring list.List        // of *linger, the oldest first
	mirrors  map[mirrorID]*mirror
}

// An entry is one key. It stays until Changes has reported that nobody wants it.
type entry struct {
	key         string
	refused     bool
	subscribers int     // here and behind mirrors; of a refused key, the streams and mirrors that name it
	atMirrors   int     // mirrors at which it lingers
	linger      *linger // nil = it does not linger here
	queued      bool    // it is in Table.changed
	reported    int     // its last count in Changes
}

// A linger keeps a key without subscribers wanted.
type linger struct {
	entry   *entry
	client  *client
	until   time.Time
	inTable *list.Element
	inShare *list.Element
}

func newTable(r *Registry, rule Rule) *Table {
	return &Table{
		registry: r,
		rule:     rule,
		entries:  map[string]*entry{},
		refused:  map[string]*entry{},
		clients:  map[netip.Addr]*client{},
		capped:   map[*client]bool{},
		mirrors:  map[mirrorID]*mirror{},
	}
}

func (e *entry) count() int {
	switch {
	case e.subscribers > 0 && e.refused:
		return Refused
	case e.subscribers > 0:
		return min(e.subscribers, math.MaxInt32)
	case e.atMirrors > 0 || e.linger != nil:
		return Lingering
	}
	return 0
}

// Changes calls yield with each key whose count has changed since the last call, in the order of their
// first changes. Lingering keys and silent mirrors expire only here, so call it every second.
func (t *Table) Changes(yield func(key string, count int)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.expireMirrors(now)
	for t.expiring.Len() > 0 {
		oldest := t.expiring.Front().Value.(*linger)
		if now.Before(oldest.until) {
			break
		}
		t.endLinger(oldest.entry)
	}
	for c := range t.capped {
		t.refill(c)
	}
	for _, e := range t.changed {
		e.queued = false
		count := e.count()
		if count != e.reported {
			e.reported = count
			yield(e.key, count)
		}
		if count == 0 {
			delete(t.entries, e.key)
			delete(t.refused, e.key)
		}
	}
	t.changed = nil
}

// room returns how many more keys the table can hold.
func (t *Table) room() int { return max(leastEntries, 2*t.rule.MaxKeys) - len(t.entries) }

// allows is Rule.Allows, but faster for the keys that the table has.
func (t *Table) allows(key string) bool {
	return t.entries[key] != nil || t.refused[key] == nil && t.rule.Allows(key)
}

// entryOf finds or makes the entry of an allowed key. The caller has checked room.
func (t *Table) entryOf(key string) *entry {
	e := t.entries[key]
	if e == nil {
		e = &entry{key: strings.Clone(key)} // otherwise it would keep a stream's whole filter in memory
		t.entries[e.key] = e
	}
	return e
}

// refuse counts one more client for a key that is not allowed; nil = there are too many such keys.
func (t *Table) refuse(key string) *entry {
	e := t.refused[key]
	if e == nil {
		if len(t.refused) >= maxRefused || !IsKey(key) {
			return nil
		}
		e = &entry{key: strings.Clone(key), refused: true}
		t.refused[e.key] = e
	}
	t.add(e, 1)
	return e
}

// add changes the subscribers of a key.
func (t *Table) add(e *entry, subscribers int) {
	t.touch(e)
	e.subscribers += subscribers
	if subscribers > 0 && e.linger != nil {
		t.endLinger(e)
	}
}

// touch is called before each change of an entry.
func (t *Table) touch(e *entry) {
	if e.count() == 0 && !e.refused {
		t.rule.NewKey()
	}
	if !e.queued {
		e.queued = true
		t.changed = append(t.changed, e)
	}
}

// beginLinger keeps a key wanted, in the share of a client that has just given it up. While the key has
// other subscribers, the last of those will do that.
func (t *Table) beginLinger(e *entry, c *client, until time.Time) {
	if e.subscribers > 0 || e.linger != nil {
		return
	}
	if c.lingering == nil {
		c.lingering = list.New()
	}
	l := &linger{entry: e, client: c, until: until}
	l.inTable = t.expiring.PushBack(l)
	l.inShare = c.lingering.PushBack(l)
	e.linger = l
}

func (t *Table) endLinger(e *entry) {
	t.touch(e)
	l := e.linger
	e.linger = nil
	t.expiring.Remove(l.inTable)
	l.client.lingering.Remove(l.inShare)
	if l.client.lingering.Len() == 0 {
		l.client.lingering = nil
		t.forgetIfUnused(l.client)
	}
}
