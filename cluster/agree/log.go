package agree

import (
	"fmt"
	"slices"
	"time"

	"freshet/ringbuf"
)

// Limits say how much a topic keeps. They are those of its ring.
type Limits = ringbuf.Limits

// Log is a topic's events, oldest first and without holes, its lineage, and what is known of lost branches. Visible events are in the
// ring and nowhere else. The tail is not committed yet: only owners and standbys have one.
//
//	ring [base+1 ... visible]  tail [visible+1 ... head]
type Log struct {
	limits        *Limits       // of the topic's rule
	ring          *ringbuf.Ring // nil: nothing has become visible in this log
	base, visible uint64
	tail          []Entry
	ids           map[string]uint64 // of the tail: by the origin's id, the sequence
	ended         Ending

	spans Lineage
	lost  []Branch

	runs    *records // under which keys the kept events were published, and some before them; in the order of the log
	past    *records // the same for events that are gone or were never here, and the highest number of each key; by time
	items   *records // the events that origins gave an id
	highest uint32   // the record in past that raiseHighest changed last
	isShort bool     // an edge began the log from a state, so other relays may have older events; here to save padding
	keys    int32    // publishers' keys in past

	earliest uint32 // the earliest time at which the log is known to have existed, Unix seconds; 0: none

	rare   *rarities
	losses *losses
	marks  map[string]FeedMark // the newest pull of each feed that has brought an entry

	notes *noteList // nil: there never were any
}

func newLog(limits *Limits) *Log { return &Log{limits: limits} }

// head returns the newest sequence, also if it is not visible.
func (l *Log) head() uint64 { return l.visible + uint64(len(l.tail)) }

// kept returns how many events the log holds.
func (l *Log) kept() int { return int(l.head() - l.base) }

// position returns the position of a sequence, also if that is not kept any more or not visible.
func (l *Log) position(seq uint64) Position { return Position{Epoch: l.spans.at(seq), Seq: seq} }

// blank says that nothing was ever in this log.
func (l *Log) blank() bool { return len(l.spans) == 0 }

// has says that this log holds an entry at p, or held one.
func (l *Log) has(p Position) bool {
	return l.spans.has(p, l.head())
}

// keeps says that this log still holds the entry at p.
func (l *Log) keeps(p Position) bool { return p.Seq > l.base && l.has(p) }

// entry returns the entry at seq, if it is kept.
func (l *Log) entry(seq uint64) (Entry, bool) {
	if seq <= l.base || seq > l.head() {
		return Entry{}, false
	}
	one := l.after(seq-1, seq)
	return one[0], true
}

// after returns the kept entries after seq, up to and including until. They share their bodies with the log.
func (l *Log) after(seq, until uint64) []Entry {
	seq, until = max(seq, l.base), min(until, l.head())
	if seq >= until {
		return nil
	}
	entries := make([]Entry, 0, until-seq)
	run := l.runs.find(seq + 1)
	for c := ringbuf.CursorAfter(seq); c.Seq() < min(until, l.visible); {
		event, _, _ := l.ring.Step(&c)
		e := Entry{Position: event.At, Commit: event.Commit.UnixMilli(), Body: event.Body}
		if event.OwnID {
			e.ID = string(event.ID)
		}
		run = l.runs.addKey(&e, run)
		l.rare.complete(&e)
		if e.Feed.Named = e.Feed.Name != "" && (e.ID != "" || e.Sum != 0); e.Feed.Named && e.Sum == 0 {
			e.Sum = sum(e.ID, e.Body)
		}
		entries = append(entries, e)
	}
	if until > l.visible {
		first := len(entries)
		entries = append(entries, l.tail[max(seq, l.visible)-l.visible:until-l.visible]...)
		for i := first; i < len(entries); i++ {
			entries[i].Former = l.rare.former(entries[i].Seq)
		}
	}
	return entries
}

// before returns the sequence before the first visible entry that was committed at a time or later.
func (l *Log) before(t time.Time) uint64 {
	if l.ring == nil {
		return l.visible
	}
	return l.ring.Since(t).Seq()
}

// begin starts an epoch after the newest entry.
func (l *Log) begin(epoch uint64) {
	l.spans = slices.Concat(l.spans, Lineage{{epoch, l.head() + 1}}).trimmed(l.base)
}

// append adds an entry, whose sequence is head+1. If its epoch is new, it begins there.
func (l *Log) append(e *Entry) {
	if e.Seq != l.head()+1 {
		panic("agree: entry out of order")
	}
	if l.spans.at(e.Seq) != e.Epoch {
		l.begin(e.Epoch)
	}
	l.tail = append(l.tail, *e)
	l.remember(e)
	l.noteExisted(e.Commit)
	if e.ID != "" {
		put(&l.ids, e.ID, e.Seq)
	}
	if e.Feed.Name != "" && !e.Merged {
		l.notePull(e.Feed)
	}
	l.noteRare(e)
}

// show makes the tail visible up to a sequence, and returns those entries. Older ones are evicted as the limits demand.
func (l *Log) show(upTo uint64) []Entry {
	n := upTo - l.visible
	shown := l.tail[:n:n]
	if l.tail = l.tail[n:]; len(l.tail) == 0 {
		l.tail = nil
	}
	var batch [64]ringbuf.Entry
	for rest := shown; len(rest) > 0; {
		ring := l.visibleRing()
		if l.hasLeftFirstEpoch(rest[0].Epoch) {
			ring = l.newRing()
			l.ring = ring
		}
		ring.Begin(rest[0].Epoch)
		n := 0
		for n < min(len(rest), len(batch)) && rest[n].Epoch == rest[0].Epoch {
			e := &rest[n]
			batch[n] = ringbuf.Entry{Body: e.Body, ID: e.ID, Settled: true, Expiry: e.isExpiry(), Commit: time.UnixMilli(e.Commit)}
			if e.ID != "" && l.ids[e.ID] == e.Seq {
				delete(l.ids, e.ID)
			}
			n++
		}
		if at := ring.AppendAll(batch[:n]); at != rest[n-1].Position {
			panic(fmt.Sprintf("agree: %v stands at %v in the ring", rest[n-1].Position, at))
		}
		for i := range rest[:n] {
			switch e := &rest[i]; {
			case e.isLoss(): // no note, since another relay may have the lost event
				ring.MarkPartial(e.Seq)
			case e.Kind == Gap && ringbuf.HeaderOf(e.Body).Partial: // releases before 0.4.0 need the note
				l.markPartial(e.Seq)
			}
		}
		rest = rest[n:]
	}
	if len(l.ids) == 0 {
		l.ids = nil
	}
	l.visible, l.base = upTo, l.ring.Oldest().Seq()
	return shown
}

// hasLeftFirstEpoch reports whether the ring is empty, and has an epoch that does not precede that of its first event.
// The other side of a partition has begun the topic earlier then.
func (l *Log) hasLeftFirstEpoch(next uint64) bool {
	head := l.ring.Head()
	return head.Seq == 0 && (next < head.Epoch || !l.spans.admits(Span{head.Epoch, 1}))
}

// visibleRing returns the ring that subscribers read.
func (l *Log) visibleRing() *ringbuf.Ring {
	if l.ring == nil {
		l.ring = l.newRing()
	}
	return l.ring
}

// newRing returns a ring that begins after what is visible. The ring learns only of epochs that have a visible event: the log can still leave
// the others, and go on in an earlier one.
func (l *Log) newRing() *ringbuf.Ring {
	var branches []ringbuf.Branch
	for i, s := range l.spans {
		if s.First <= min(l.visible, l.spans.last(i, l.visible)) {
			branches = append(branches, ringbuf.Branch{Epoch: s.Epoch, First: s.First})
		}
	}
	ring := ringbuf.New(*l.limits, l.position(l.visible), branches...)
	if before := l.lostBefore(); before > 0 {
		ring.MarkPartial(before - 1)
	}
	return ring
}

// full says that entries will be evicted when the log becomes visible up to a sequence.
func (l *Log) full(upTo uint64) bool {
	n, size := int(upTo-l.visible), 0
	for i := range l.tail[:n] {
		size += l.tail[i].size()
	}
	if l.ring != nil {
		n, size = n+l.ring.Len(), size+l.ring.Bytes()
	}
	return l.limits.Events > 0 && n > l.limits.Events || l.limits.Bytes > 0 && size > l.limits.Bytes
}

// cut removes the entries after seq, none of which is visible, and returns them.
func (l *Log) cut(seq uint64) []Entry {
	gone := l.after(seq, l.head())
	if len(gone) == 0 {
		return nil
	}
	for i := range gone {
		if e := &gone[i]; l.ids[e.ID] == e.Seq {
			delete(l.ids, e.ID)
		}
		l.lowerHighest(&gone[i], seq)
	}
	if l.tail = slices.Clip(l.tail[:seq-l.visible]); len(l.tail) == 0 {
		l.tail = nil
	}
	l.runs, l.items = l.runs.cut(seq), l.items.cut(seq)
	l.rare.cut(seq)
	l.spans = l.spans.upTo(seq)
	l.notes = &noteList{dropped: l.noted()} // some may be about those entries: peers that miss notes get all that are right now
	return gone
}

// prefix returns a copy of the log up to seq, to which a peer's log with that lineage can be appended. It keeps what is known of lost
// branches.
func (l *Log) prefix(seq uint64, spans Lineage) *Log {
	c := newLog(l.limits)
	c.spans = slices.Clone(spans.upTo(seq))
	c.base = min(l.base, seq)
	c.visible = c.base
	if seq > 0 {
		c.earliest = l.earliest
	}
	c.addRecords(l.evictedRecords(seq))
	kept := l.after(c.base, seq)
	for i := range kept {
		c.append(&kept[i])
	}
	if seen := min(l.visible, seq); seen > c.visible {
		c.show(seen)
	}
	if gone := l.newestGone(); gone.seq <= c.base {
		c.noteGone(gone)
	}
	c.ended, c.isShort = l.ended, l.isShort
	c.noteSkip(l.lastSkip())
	c.noteVanished(l.rare.vanishedFrom()...)
	c.lost = slices.DeleteFunc(slices.Clone(l.lost), func(b Branch) bool { return spans.find(b.Epoch) >= 0 })
	return c
}

// restart empties the log, so that it goes on after base. The peer that it is copied from no longer has what came before.
func (l *Log) restart(base uint64, spans Lineage) {
	fresh := newLog(l.limits)
	fresh.base, fresh.visible, fresh.ended = base, base, l.ended
	fresh.spans = slices.Clone(spans.upTo(base))
	fresh.lost, fresh.earliest = l.lost, l.earliest
	fresh.noteVanished(l.rare.vanishedFrom()...)
	fresh.noteGone(l.rare.goneEvent())
	fresh.runs, fresh.past, fresh.items, fresh.keys = l.runs, l.past, l.items, l.keys
	*l = *fresh
}

// put adds to a map, and makes the map if it is nil.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}
