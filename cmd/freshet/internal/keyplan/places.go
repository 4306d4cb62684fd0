package keyplan

import (
	"container/list"
	"maps"
	"slices"
	"time"
)

const (
	// yieldAfter is how long a subscribed key may be without a value while another waits.
	yieldAfter = time.Minute
	// confirmWithin is how long a key keeps its place while the counts start again. Relays and mirrors
	// need a few round trips to count the streams that they already have.
	confirmWithin = 2 * time.Second
)

// places decides which keys are subscribed. It has no I/O and no clock.
type places struct {
	most    int
	keys    map[string]*key // placed or waiting
	taken   int
	waiting list.List // of *key, the first to get a place in front
	refused map[string]bool
	yields  int
	version int // counts the changes of the result of planned
}

// A key has a place, or waits for one.
type key struct {
	name    string
	always  bool
	waiting *list.Element // nil = it has a place

	// confirmBy is when the key loses its place unless it is reported as wanted; zero = it is wanted.
	confirmBy time.Time
	inherited bool // a predecessor has left it in the state, and it is not known to be wanted

	subscribed bool
	hasValue   bool
	emptySince time.Time // of a subscribed key without a value
}

func newPlaces(most int, always []string) *places {
	p := &places{most: most, keys: map[string]*key{}, refused: map[string]bool{}}
	for _, name := range always {
		p.want(name)
		p.keys[name].always = true
	}
	return p
}

// inherit reserves a place for a key that the topic's state has, since it had one before a failover.
func (p *places) inherit(name string, now time.Time) {
	if p.keys[name] == nil && p.taken < p.most {
		p.keys[name] = &key{name: name, inherited: true, hasValue: true, confirmBy: now.Add(confirmWithin)}
		p.taken++
		p.version++
	}
}

// doubt is called when the counts start again. Keys that they do not report soon are not wanted.
func (p *places) doubt(now time.Time) {
	clear(p.refused)
	for _, k := range p.keys {
		if !k.always {
			k.confirmBy = now.Add(confirmWithin)
		}
	}
}

func (p *places) want(name string) {
	k := p.keys[name]
	if k == nil {
		k = &key{name: name}
		k.waiting = p.waiting.PushBack(k)
		p.keys[name] = k
		p.fill()
	}
	if k.inherited {
		p.version++
	}
	k.confirmBy, k.inherited = time.Time{}, false
}

func (p *places) release(name string) {
	delete(p.refused, name)
	k := p.keys[name]
	if k == nil || k.always {
		return
	}
	delete(p.keys, name)
	if k.waiting != nil {
		p.waiting.Remove(k.waiting)
		return
	}
	p.taken--
	p.version++
	p.fill()
}

// fill gives the free places to the keys that have waited longest.
func (p *places) fill() {
	for p.taken < p.most && p.waiting.Len() > 0 {
		k := p.waiting.Remove(p.waiting.Front()).(*key)
		k.waiting = nil
		p.taken++
		p.version++
	}
}

// tick drops the keys that were not confirmed, and lets those without a value yield.
func (p *places) tick(now time.Time) {
	var empty []*key
	for name, k := range p.keys {
		awaitsValue := k.subscribed && !k.hasValue
		switch {
		case !k.confirmBy.IsZero() && !now.Before(k.confirmBy):
			p.release(name)
		case awaitsValue && !k.always && now.Sub(k.emptySince) >= yieldAfter:
			empty = append(empty, k)
		}
	}
	slices.SortFunc(empty, func(a, b *key) int { return a.emptySince.Compare(b.emptySince) })
	for _, k := range empty[:min(len(empty), p.waiting.Len())] {
		k.subscribed = false
		k.waiting = p.waiting.PushBack(k)
		p.taken--
		p.yields++
	}
	p.fill()
}

// setSubscribed takes all keys that the provider has been asked for.
func (p *places) setSubscribed(names []string, now time.Time) {
	subscribed := make(map[string]bool, len(names))
	for _, name := range names {
		subscribed[name] = true
	}
	for name, k := range p.keys {
		if subscribed[name] && !k.subscribed {
			k.emptySince = now
		}
		k.subscribed = subscribed[name] && k.waiting == nil
	}
}

func (p *places) setValue(name string, has bool, now time.Time) {
	if k := p.keys[name]; k != nil && k.waiting == nil {
		k.hasValue, k.emptySince = has, now
	}
}

// planned returns the keys with a place: those to subscribe to, and those that are only reserved.
func (p *places) planned() (subscribe, keep []string) {
	for name, k := range p.keys {
		switch {
		case k.inherited:
			keep = append(keep, name)
		case k.waiting == nil:
			subscribe = append(subscribe, name)
		}
	}
	return subscribe, keep
}

// A Status counts the keys of a feed.
type Status struct {
	MaxKeys      int   `json:"max_keys"`
	Wanted       Group `json:"wanted"` // with those of always
	Subscribed   Group `json:"subscribed"`
	Waiting      Group `json:"waiting"` // in order
	Refused      Group `json:"refused"`
	WithoutValue Group `json:"without_value"` // of the subscribed keys
	Yields       int   `json:"yields"`
}

// A Group is a number of keys, and the first few of them.
type Group struct {
	Count int      `json:"count"`
	Keys  []string `json:"keys,omitempty"`
}

const namedKeys = 20 // of a Group

func groupOf(names []string) Group {
	return Group{Count: len(names), Keys: slices.Clone(names[:min(len(names), namedKeys)])}
}

func (p *places) status() Status {
	var wanted, subscribed, waiting, empty []string
	for _, name := range slices.Sorted(maps.Keys(p.keys)) {
		k := p.keys[name]
		if !k.inherited {
			wanted = append(wanted, name)
		}
		if k.subscribed {
			subscribed = append(subscribed, name)
		}
		if k.subscribed && !k.hasValue {
			empty = append(empty, name)
		}
	}
	for e := p.waiting.Front(); e != nil; e = e.Next() {
		waiting = append(waiting, e.Value.(*key).name)
	}
	return Status{
		MaxKeys:      p.most,
		Wanted:       groupOf(wanted),
		Subscribed:   groupOf(subscribed),
		Waiting:      groupOf(waiting),
		Refused:      groupOf(slices.Sorted(maps.Keys(p.refused))),
		WithoutValue: groupOf(empty),
		Yields:       p.yields,
	}
}
