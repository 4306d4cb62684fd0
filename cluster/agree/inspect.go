package agree

import (
	"maps"
	"slices"
	"time"

	"freshet/ringbuf"
)

// CursorLog begins the name of the log in which views record how far they have read a topic. The
// topic's log name follows.
const CursorLog = "view:"

// cursorRule keeps the newest cursor of each view, and hardly any history.
var cursorRule = ringbuf.Rule{Limits: Limits{Events: 16, Bytes: 1 << 20, Keys: 1000}}

// An Inspection describes a log for a reader in this process.
type Inspection struct {
	Ring   *ringbuf.Ring // nil = the log is not complete here
	Head   uint64        // the other fields cover the events up to this one
	Ended  time.Time     // zero = it has not
	Erased bool
	Route  func(Place) Route
	Feeds  []string // that have written to the log, in no order

	// HeadFeed is the feed that has brought the event at Head; "" = a publisher, or the event is evicted.
	HeadFeed string

	// Origins has, by sequence, where each event of a lost branch was first committed.
	Origins map[uint64]Position
	// FirstCommits has, by sequence, when each value or removal that a merge has appended was first
	// committed. Those that Origins lacks are restatements.
	FirstCommits map[uint64]time.Time
}

// Inspect describes a log as it is now.
func (r *Relay) Inspect(name string) (in Inspection) {
	t := r.topics[name]
	if t == nil || !t.opened || t.staged != nil || !r.complete(t) {
		return in
	}
	if t.isDeferred && t.pinned { // it may be outdated, and the hold has begun its repair
		return in
	}
	l := t.log
	in = Inspection{Ring: l.visibleRing(), Head: l.visible, Erased: l.ended.Erased(), Route: l.router().route}
	in.Feeds = slices.Collect(maps.Keys(l.marks))
	if l.rare != nil && l.visible > l.base {
		head := Entry{Position: l.position(l.visible)} // only its key is needed
		l.runs.addKey(&head, l.runs.find(l.visible))
		in.HeadFeed = l.rare.feeds[head.Key].Name
	}
	if l.ended != 0 && l.visible == l.head() {
		in.Ended = l.ended.time()
	}
	if l.rare != nil && len(l.rare.placed)+len(l.lost) > 0 {
		l.describeMerges(&in)
	}
	return in
}

// describeMerges sets the Origins and FirstCommits of an Inspection.
func (l *Log) describeMerges(in *Inspection) {
	for _, o := range l.rare.odd {
		if !o.merged {
			continue
		}
		former, first := l.rare.former(o.seq), l.rare.original(o.seq)
		if len(former) > 0 {
			put(&in.Origins, o.seq, former[len(former)-1])
		}
		e := Entry{Position: l.position(o.seq), Original: first}
		l.runs.addKey(&e, l.runs.find(o.seq))
		if first != (Original{}) && !e.isExpiry() {
			put(&in.FirstCommits, o.seq, time.UnixMilli(first.Commit))
		}
	}
}
