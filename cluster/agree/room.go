package agree

import (
	"cmp"
	"container/heap"
	"time"

	"github.com/cespare/xxhash/v2"

	"freshet/ringbuf"
)

// mostDisplaced is how many topics one new topic displaces. It is more than one because a batch, whose
// topics are counted after it, can exceed the limit.
const mostDisplaced = 16

// makeRoom drops topics so that there is room for a new one: first ended ones, then those that were pulled because somebody subscribed,
// since any stranger can cause that, then by priority those that were silent for longest, and erased ones last. It drops only topics that
// this relay owns and nobody uses. It says whether there were any.
func (r *Relay) makeRoom() bool {
	dropped := 0
	for len(r.victims) > 0 && r.filled >= r.cfg.Topics && dropped < mostDisplaced {
		t := heap.Pop(&r.victims).(*topic)
		if !t.isDisplaceable() || r.busy(t) || !t.atRest() {
			continue // it is ranked again when that changes
		}
		if ring := t.log.ring; ring != nil && (ring.Keys() > 0 || ring.Partial()) && !t.hasEnded() && !t.pulled() {
			r.displaced.add(t.name, r.cfg.Topics)
			r.reportLoss(t, ringbuf.LostToTopics)
		}
		r.forgetForAll(t)
		dropped++
	}
	return dropped > 0
}

func (t *topic) isDisplaceable() bool { return t.role == owner && t.filled && !t.watched() }

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// A victim is a topic that makeRoom may drop, with what decides the order.
type victim struct {
	topic *topic
	victimClass
	quiet instant // topic.quiet, at most a second behind
}

type victimClass struct {
	erased, ended, pulled bool
	priority              ringbuf.Priority
}

// victims is a heap. It is kept up to date, because all publishing would wait for a search of the topics.
type victims []victim

// rank brings a topic's place up to date.
func (vs *victims) rank(t *topic) {
	if !t.isDisplaceable() {
		vs.remove(t)
		return
	}
	v := victim{t, victimClass{t.ended().Erased(), t.hasEnded(), t.pulled(), t.rule.Priority}, t.quiet}
	if t.victim == 0 {
		heap.Push(vs, v)
	} else if old := &(*vs)[t.victim-1]; old.victimClass != v.victimClass || v.quiet.Sub(old.quiet).Abs() > time.Second {
		*old = v
		heap.Fix(vs, int(t.victim-1))
	}
}

func (vs *victims) remove(t *topic) {
	if t.victim != 0 {
		heap.Remove(vs, int(t.victim-1))
	}
}

func (vs victims) Len() int { return len(vs) }

func (vs victims) Less(i, j int) bool {
	a, b := &vs[i], &vs[j]
	return cmp.Or(trueFirst(!a.erased, !b.erased), trueFirst(a.ended, b.ended), trueFirst(a.pulled, b.pulled),
		cmp.Compare(a.priority, b.priority), cmp.Compare(a.quiet, b.quiet)) < 0
}

func (vs victims) Swap(i, j int) {
	vs[i], vs[j] = vs[j], vs[i]
	vs[i].topic.victim, vs[j].topic.victim = int32(i+1), int32(j+1)
}

func (vs *victims) Push(v any) {
	*vs = append(*vs, v.(victim))
	v.(victim).topic.victim = int32(len(*vs))
}

func (vs *victims) Pop() any {
	last := len(*vs) - 1
	t := (*vs)[last].topic
	(*vs)[last], t.victim = victim{}, 0
	*vs = (*vs)[:last]
	return t
}

// pulled says that the topic's events came from an origin that is asked for this topic alone.
func (t *topic) pulled() bool { return t.log.marks[t.name].Epoch != 0 }

// displaced has hashes of the last topics that makeRoom dropped with their state. If one comes back,
// it begins partial.
type displaced struct{ newer, older map[uint64]struct{} }

// add remembers a name until at least most others were added, and no fewer than 65,536.
func (d *displaced) add(name string, most int) {
	if len(d.newer) >= max(most, 1<<16) {
		d.newer, d.older = nil, d.newer
	}
	put(&d.newer, xxhash.Sum64String(name), struct{}{})
}

func (d *displaced) has(name string) bool {
	hash := xxhash.Sum64String(name)
	_, newer := d.newer[hash]
	_, older := d.older[hash]
	return newer || older
}
