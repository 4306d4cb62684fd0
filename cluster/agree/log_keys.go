package agree

import (
	"slices"
	"sort"
	"time"
)

// A log remembers under which key an event was published, for at least Config.KeyAge, even if the event was evicted. So publishers, and
// relays among themselves, can send again what they are not sure of.
//
// Of events that are counted under one key, only the highest number is remembered for that long. The position of each is known while it is
// kept, and for some time after.

// fewRuns is how many records a log may have of events that no publisher will send again, kept or not. A log that keeps more events may
// have an eighth more records than events.
const fewRuns = 1024

// A feed's successor replays the commits since the last recorded cursor, which can have more events than the log keeps. So the
// items of a feed's last seconds are remembered beyond that number. They stay for Config.KeyAge after the feed's last event, and
// copies lack them.
const (
	recentItemSeconds = 5
	mostRecentItems   = 1 << 17
)

// remember notes under which key an entry was published.
func (l *Log) remember(e *Entry) {
	x := Record{Key: e.Key, At: e.Position, Time: uint32(e.Commit / 1000), Count: 1}
	switch last := l.runs.newest(); {
	case e.Number == 0:
		x.Kind, x.Value = Single, e.Sum
		l.runs = l.runs.push(x)
	case last == nil || !last.extend(e):
		x.Value = e.Number
		l.runs = l.runs.push(x)
	}
	if e.Number > 0 && e.Key.chosen() {
		x.Kind, x.Value = Highest, e.Number
		l.raiseHighest(x)
	}
	if e.Feed.Named {
		l.items = l.items.push(Record{Key: e.originKey(), At: e.Position, Time: x.Time, Kind: Item, Count: 1})
	}
}

// extend adds the entry to a run, if it is the next event of that.
func (x *Record) extend(e *Entry) bool {
	n := uint64(x.Count)
	if x.Kind != Run || x.Value+n != e.Number || x.At.Seq+n != e.Seq || x.At.Epoch != e.Epoch || x.Key != e.Key || x.block() != blockOf(e.Number) {
		return false
	}
	x.Count++
	x.Time = uint32(e.Commit / 1000)
	return true
}

// raiseHighest notes the highest number of a key.
func (l *Log) raiseHighest(x Record) {
	old := l.past.byNumber(l.highest)
	if old == nil || old.Kind != Highest || old.Key != x.Key {
		key := x.Key // a copy, so that only this path allocates
		old = l.highestOf(&key)
	}
	switch {
	case old == nil:
		l.highest = l.addPast(x)
	case x.Value > old.Value || x.Value == old.Value && !l.has(old.At):
		*old = x
		old.renewed = true
	}
}

func (l *Log) highestOf(key *Key) *Record {
	for x := range l.past.matches(key, 0) {
		if x.Kind == Highest && x.Value > 0 {
			return x
		}
	}
	return nil
}

// lowerHighest undoes raiseHighest for entries after seq, which are about to be cut. The entry e is the first of them under its key.
func (l *Log) lowerHighest(e *Entry, seq uint64) {
	if e.Number == 0 || !e.Key.chosen() {
		return
	}
	x := l.highestOf(&e.Key)
	if x == nil || x.Value < e.Number || x.At.Seq <= seq || !l.has(x.At) {
		return
	}
	x.Value, x.At = e.Number-1, l.position(seq)
	if at, found := l.findPublication(&e.Key, x.Value); found != nil {
		x.At = at
	}
}

// addPast adds a record to past.
func (l *Log) addPast(x Record) (number uint32) {
	if x.Key.chosen() && x.Kind != Run {
		l.keys++
	}
	l.past = l.past.push(x)
	return l.past.next - 1
}

// findPublication returns where an event stands that was published under a key: in this log if it is here, else where it last stood. The
// record is nil if it is not remembered.
func (l *Log) findPublication(key *Key, number uint64) (at Position, found *Record) {
	block := uint64(0)
	if number > 0 {
		block = blockOf(number)
	}
	for _, list := range [...]*records{l.runs, l.past} {
		for x := range list.matches(key, block) {
			p, covered := x.covers(number)
			if number == 0 && x.Kind == Single {
				p, covered = x.At, true
			}
			if covered && (found == nil || l.has(p)) {
				at, found = p, x
			}
		}
	}
	return at, found
}

// findItem returns where the newest event stands that a feed's origin sent with the same id and bytes.
func (l *Log) findItem(e *Entry) (at Position, known bool) {
	if !e.Feed.Named {
		return Position{}, false
	}
	key := e.originKey()
	for _, list := range [...]*records{l.items, l.past} {
		for x := range list.matches(&key, 0) {
			if here := l.has(x.At); !known || here && (!l.has(at) || x.At.Seq > at.Seq) {
				at, known = x.At, true
			}
		}
	}
	return at, known
}

// allNew says that none of these entries, which are counted under one key, was published before.
func (l *Log) allNew(entries []Entry) bool {
	e := &entries[0]
	if e.Number == 0 {
		return false
	}
	if e.Key.chosen() {
		if x := l.highestOf(&e.Key); x != nil {
			return e.Number > x.Value
		}
		_, single := l.findPublication(&e.Key, 0)
		return single == nil
	}
	last := e.Number + uint64(len(entries)) - 1
	for block := blockOf(e.Number); block <= blockOf(last); block++ {
		for _, list := range [...]*records{l.runs, l.past} {
			for x := range list.matches(&e.Key, block) {
				if x.Value <= last && x.Value+uint64(x.Count) > e.Number {
					return false
				}
			}
		}
	}
	return true
}

// forget drops records of events that are gone: those of publishers' keys when they are old, others when there are many.
func (l *Log) forget(now time.Time, keyAge time.Duration) {
	defer l.weighRecords()
	l.rare.dropBefore(l.base) // newestGone asks for that one
	l.pruneOriginals()
	most := l.mostRecords()
	for l.runs.len() > 0 {
		x := l.runs.at(l.runs.oldest)
		if x.last() > l.base {
			break
		}
		if single := x.Kind == Single && x.Key.chosen(); single {
			l.addPast(*x)
		} else if l.runs.len() <= most {
			break
		}
		l.runs = l.runs.pop()
	}
	for l.items.len() > most && l.items.at(l.items.oldest).At.Seq <= l.base && !l.isOldestItemRecent(now, keyAge) {
		l.items = l.items.pop()
	}
	for range l.past.len() {
		x := *l.past.at(l.past.oldest)
		// After the clock was set back, this record would hold up all others until Config.Keys is reached.
		if time.Unix(int64(x.Time), 0).Sub(now) > keyAge {
			x.Time, x.renewed = uint32(now.Unix()), true
		}
		if l.keeps(x.At) || now.Sub(time.Unix(int64(x.Time), 0)) < keyAge {
			if !x.renewed {
				return
			}
			x.renewed = false
			l.past.push(x)
			if l.highest == l.past.oldest {
				l.highest = l.past.next - 1
			}
		} else if x.Key.chosen() && x.Kind != Run {
			l.keys--
		}
		l.past = l.past.pop()
	}
}

// mostRecords returns the limit that fewRuns describes.
func (l *Log) mostRecords() int { return max(fewRuns, l.kept()+l.kept()/8) }

// isOldestItemRecent reports whether a feed's successor may replay the event of the oldest item.
func (l *Log) isOldestItemRecent(now time.Time, keyAge time.Duration) bool {
	oldest, newest := int64(l.items.at(l.items.oldest).Time), int64(l.items.newest().Time)
	isFeedRecent := now.Sub(time.Unix(newest, 0)).Abs() < keyAge
	return isFeedRecent && newest-oldest <= recentItemSeconds && l.items.len() <= mostRecentItems
}

// weighRecords makes the memory of the records and of a long lineage count towards the ring's.
func (l *Log) weighRecords() {
	if l.ring != nil {
		records := l.runs.len() + l.items.len() + l.past.len()
		olderSpans := len(l.spans) - len(l.spans.recent())
		l.ring.SetBeside(records*recordMemory + olderSpans*spanMemory)
	}
}

// evictedRecords returns the records of events that are gone, for a copy that has the entries up to a sequence.
func (l *Log) evictedRecords(upTo uint64) []Record {
	var old []Record
	for x := range l.runs.all() {
		if x.At.Seq > l.base {
			break
		}
		x := *x
		x.Count = uint8(min(uint64(x.Count), l.base+1-x.At.Seq))
		old = append(old, x)
	}
	for i := max(l.items.len()-l.mostRecords(), 0); i < l.items.len(); i++ {
		x := l.items.at(l.items.oldest + uint32(i))
		if x.At.Seq > l.base {
			break
		}
		old = append(old, *x)
	}
	for x := range l.past.all() {
		x := *x
		switch unsure := x.At.Seq > l.visible && l.has(x.At); { // the event may never be committed
		case unsure && x.Kind == Highest:
			if i := slices.IndexFunc(l.tail, func(e Entry) bool { return e.Key == x.Key && e.Number > 0 }); i >= 0 {
				x.Value, x.At = l.tail[i].Number-1, l.position(l.visible)
			}
			if x.Value == 0 {
				continue
			}
		case unsure && x.At.Seq > upTo:
			continue
		}
		old = append(old, x)
	}
	return old
}

// addRecords adds those records of another log that this one lacks.
func (l *Log) addRecords(old []Record) {
	for _, x := range old {
		if x.renewed = false; x.Kind == Highest {
			l.raiseHighest(x)
			continue
		}
		if l.hasRecord(&x, x.At.Seq) && l.hasRecord(&x, x.last()) {
			continue
		}
		if newest := l.runs.newest(); x.Kind != Item && l.has(x.At) && x.last() <= l.base && (newest == nil || newest.last() < x.At.Seq) {
			l.runs = l.runs.push(x)
		} else {
			l.addPast(x)
		}
	}
}

// hasRecord reports whether the log knows what x says of the event at seq. The same publication can
// have other records, for its positions on other branches.
func (l *Log) hasRecord(x *Record, seq uint64) bool {
	for _, list := range [...]*records{l.runs, l.items, l.past} {
		for o := range list.matches(&x.Key, x.block()) {
			if o.Kind == x.Kind && o.At.Epoch == x.At.Epoch && o.At.Seq <= seq && seq <= o.last() {
				return true
			}
		}
	}
	return false
}

// find returns the number of the record that covers the event at seq, or else of the first later one. The list must be in the order of
// the log.
func (r *records) find(seq uint64) uint32 {
	if r == nil {
		return 0
	}
	return r.oldest + uint32(sort.Search(r.len(), func(i int) bool { return r.at(r.oldest+uint32(i)).last() >= seq }))
}

// addKey gives an entry the key under which it was published. number is that of the record that covers it, or of an earlier one. The
// result is the number for the next entry.
func (r *records) addKey(e *Entry, number uint32) uint32 {
	for x := r.byNumber(number); x != nil && x.At.Seq <= e.Seq; x = r.byNumber(number) {
		if e.Seq > x.last() {
			number++
			continue
		}
		if e.Key = x.Key; x.Kind == Single {
			e.Sum = x.Value
		} else {
			e.Number = x.Value + e.Seq - x.At.Seq
		}
		break
	}
	return number
}
