package agree

import (
	"maps"
	"slices"
	"sort"
)

// rarities is what only few logs have, or few entries of a log. A nil one is empty.
type rarities struct {
	vanished []Position          // see Log.noteVanished
	merged   []Position          // see Log.noteMerged; never changed in place
	placed   []Alias             // where entries stood on lost branches, ascending by Seq
	at       map[Position]uint64 // the same, by former position
	odd      []oddEntry          // ascending by seq
	feeds    map[Key]FeedMark    // by key, the pull of a feed for which a relay made it up
	gone     goneEvent           // the newest of which another relay or the origin told the id

	originals originals
	drops     *records // see versions_drops.go
	reusedIDs bool     // see ids.go
}

// goneEvent is an event that this log does not keep any more, or never had.
type goneEvent struct {
	seq uint64
	id  string // from its origin; empty: not known
}

// oddEntry says how an entry differs from an event that somebody published.
type oddEntry struct {
	seq    uint64
	sum    uint64 // Entry.Sum of a feed's event whose id is not used
	kind   Kind
	merged bool
}

// noteRare notes what is rare about a new entry.
func (l *Log) noteRare(e *Entry) {
	renamed := e.Feed.Named && e.ID == ""
	odd := renamed || e.Kind != Event || e.Merged
	if !odd && e.Feed.Name == "" && len(e.Former) == 0 {
		return
	}
	if l.rare == nil {
		l.rare = &rarities{}
	}
	if e.Original != (Original{}) {
		l.noteOriginal(MergedValue{e.Seq, e.Original})
	}
	if odd {
		o := oddEntry{seq: e.Seq, kind: e.Kind, merged: e.Merged}
		if renamed {
			o.sum = e.Sum
		}
		l.rare.odd = append(l.rare.odd, o)
	}
	if feed := e.Feed; feed.Name != "" {
		if feed.Named = false; l.rare.feeds[e.Key] != feed {
			l.dropFeeds()
			put(&l.rare.feeds, e.Key, feed)
		}
	}
	for _, p := range e.Former {
		l.rare.place(e.Seq, p)
	}
}

// dropFeeds drops the marks of pulls whose events are gone, when there are many.
func (l *Log) dropFeeds() {
	const many = 64
	if n := len(l.rare.feeds); n < many || n&(n-1) != 0 {
		return
	}
	used := map[Key]bool{}
	for x := range l.runs.all() {
		used[x.Key] = true
	}
	maps.DeleteFunc(l.rare.feeds, func(k Key, _ FeedMark) bool { return !used[k] })
}

// vanishedFrom returns the positions that noteVanished has noted.
func (r *rarities) vanishedFrom() []Position {
	if r == nil {
		return nil
	}
	return r.vanished
}

func (r *rarities) goneEvent() goneEvent {
	if r == nil {
		return goneEvent{}
	}
	return r.gone
}

// complete adds to an entry what is rare about it.
func (r *rarities) complete(e *Entry) {
	if r == nil {
		return
	}
	e.Feed = r.feeds[e.Key]
	e.Former = r.former(e.Seq)
	if o := r.oddEntry(e.Seq); o.seq != 0 {
		e.Kind, e.Merged, e.Original = o.kind, o.merged, r.original(e.Seq)
		if o.sum != 0 {
			e.Sum = o.sum
		}
	}
}

// oddEntry returns what is odd about the entry at seq. It is zero if nothing is.
func (r *rarities) oddEntry(seq uint64) oddEntry {
	if r != nil {
		if i := r.indexOdd(seq); i < len(r.odd) && r.odd[i].seq == seq {
			return r.odd[i]
		}
	}
	return oddEntry{}
}

func (r *rarities) indexOdd(seq uint64) int {
	return sort.Search(len(r.odd), func(i int) bool { return r.odd[i].seq >= seq })
}

// indexPlaced returns the index in placed of the first entry from seq on.
func (r *rarities) indexPlaced(seq uint64) int {
	return sort.Search(len(r.placed), func(i int) bool { return r.placed[i].Seq >= seq })
}

// former returns where else the entry at seq stood.
func (r *rarities) former(seq uint64) (list []Position) {
	if r == nil {
		return nil
	}
	for _, a := range r.placed[r.indexPlaced(seq):] {
		if a.Seq != seq {
			break
		}
		list = append(list, a.Former)
	}
	return list
}

// place notes that the entry at seq also stood elsewhere.
func (r *rarities) place(seq uint64, former Position) {
	r.placed = slices.Insert(r.placed, r.indexPlaced(seq+1), Alias{former, seq})
	put(&r.at, former, seq)
}

// find returns the sequence of the entry that also stood at p.
func (r *rarities) find(p Position) (seq uint64, known bool) {
	if r == nil {
		return 0, false
	}
	seq, known = r.at[p]
	return seq, known
}

// aliases returns where else the entries after seq stood, up to and including until.
func (r *rarities) aliases(seq, until uint64) []Alias {
	if r == nil {
		return nil
	}
	return r.placed[r.indexPlaced(seq+1):r.indexPlaced(max(seq, until)+1)]
}

// dropBefore drops what is noted of entries before first.
func (r *rarities) dropBefore(first uint64) {
	if r == nil {
		return
	}
	if n := r.indexPlaced(first); n > 0 {
		for _, a := range r.placed[:n] {
			if r.at[a.Former] == a.Seq { // else an event has replaced the gap that stood in for it
				delete(r.at, a.Former)
			}
		}
		r.placed = r.placed[n:]
	}
	r.odd = r.odd[r.indexOdd(first):]
}

// cut drops what is noted of entries after seq.
func (r *rarities) cut(seq uint64) {
	if r == nil {
		return
	}
	n := r.indexPlaced(seq + 1)
	for _, a := range r.placed[n:] {
		delete(r.at, a.Former)
	}
	r.placed = r.placed[:n]
	r.odd = r.odd[:r.indexOdd(seq+1)]
	r.originals.list = r.originalsUpTo(seq)
}
