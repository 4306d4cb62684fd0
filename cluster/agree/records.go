package agree

import (
	"iter"
	"math/bits"
	"math/rand/v2"
)

// A Record remembers where events of one publication stand in a log. It takes 48 bytes. One covers up to 64 events that were counted
// under one key and stand next to one another.
type Record struct {
	Key   Key
	At    Position // of the first event
	Value uint64   // see RecordKind
	Time  uint32   // of the last commit, Unix seconds
	Kind  RecordKind
	Count uint8 // events of a run

	renewed bool // its time has changed, so it is younger than its place in the list says
}

// RecordKind says what a record is about.
type RecordKind uint8

const (
	Run     RecordKind = iota // counted events; Value is the number of the first
	Single                    // the only event of its publication; Value is its Sum
	Highest                   // the event with the highest number under its key; Value is that number
	Item                      // an event to which a feed's origin gave an id; see Entry.originKey
)

const runBits = 6 // a run ends at a multiple of 64, so that each number has one place in the table

// block returns the part of the table's key that is beside the publication's: 0, or which 64 numbers a run is from.
func (x *Record) block() uint64 {
	if x.Kind == Run {
		return blockOf(x.Value)
	}
	return 0
}

func blockOf(number uint64) uint64 { return number>>runBits + 1 }

// covers returns where the event with that number stands, if it is in this run.
func (x *Record) covers(number uint64) (Position, bool) {
	if x.Kind != Run || number < x.Value || number-x.Value >= uint64(x.Count) {
		return Position{}, false
	}
	return Position{Epoch: x.At.Epoch, Seq: x.At.Seq + number - x.Value}, true
}

// last returns the sequence of the last event.
func (x *Record) last() uint64 { return x.At.Seq + max(uint64(x.Count), 1) - 1 }

// records is a list of records, oldest first, and a hash table that finds them by key. The nil list is empty.
//
//	chunks  [. . r r r r][r r r r r r][r r r]
//	             ^ oldest                     ^ next      their numbers count up
//	table   numbers, with open addressing; short lists have none
type records struct {
	chunks       [][]Record // all but the last have chunkSize records
	first        uint32     // the number of chunks[0][0]
	oldest, next uint32

	table []uint32
	free  int // slots that were never used
}

const (
	chunkSize    = 64
	shortList    = 8       // up to this length a list needs no table
	mostNumber   = 1 << 31 // then the records are numbered anew
	recordMemory = 56      // bytes that a record takes, with its part of the table
)

func (r *records) len() int {
	if r == nil {
		return 0
	}
	return int(r.next - r.oldest)
}

// at returns the record with a number from oldest on, before next.
func (r *records) at(number uint32) *Record {
	i := number - r.first
	return &r.chunks[i/chunkSize][i%chunkSize]
}

// all returns all records, oldest first.
func (r *records) all() iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		for i := range r.len() {
			if !yield(r.at(r.oldest + uint32(i))) {
				return
			}
		}
	}
}

// push adds a record at the end, and returns the list.
func (r *records) push(x Record) *records {
	if r == nil {
		r = &records{first: chunkSize, oldest: chunkSize, next: chunkSize, chunks: make([][]Record, 1)} // 0 is an unused slot
	}
	if r.next >= mostNumber {
		r.renumber()
	}
	if len(r.chunks[len(r.chunks)-1]) == chunkSize {
		r.chunks = append(r.chunks, make([]Record, 0, chunkSize))
	}
	last := &r.chunks[len(r.chunks)-1]
	*last = append(*last, x)
	r.next++
	switch {
	case r.table == nil && r.len() <= shortList:
	case 4*r.free <= len(r.table):
		r.rebuild()
	default:
		r.index(r.next - 1)
	}
	return r
}

// newest returns the record that was added last, or nil.
func (r *records) newest() *Record {
	if r == nil {
		return nil
	}
	return r.at(r.next - 1)
}

// byNumber returns the record with a number, or nil.
func (r *records) byNumber(number uint32) *Record {
	if r == nil || number-r.oldest >= r.next-r.oldest {
		return nil
	}
	return r.at(number)
}

// pop removes the oldest record, and returns the list, which is nil if it was the last.
func (r *records) pop() *records {
	if r.oldest++; r.oldest == r.next {
		return nil
	}
	if r.oldest-r.first == chunkSize {
		r.chunks[0] = nil
		r.chunks = r.chunks[1:]
		r.first = r.oldest
	}
	if len(r.table) > 8*max(r.len(), shortList) {
		r.rebuild()
	}
	return r
}

// compacted returns the list, or a copy with other numbers if most of its memory is that of popped records.
// Otherwise a short list that never runs empty would take whole chunks.
func (r *records) compacted() *records {
	if r == nil || int(r.oldest-r.first) < r.len() {
		return r
	}
	var live *records
	for x := range r.all() {
		live = live.push(*x)
	}
	return live
}

// cut removes the records of events after seq from a list that is in the order of the log, and returns the list.
func (r *records) cut(seq uint64) *records {
	if r == nil || r.newest().last() <= seq {
		return r
	}
	for r.len() > 0 && r.newest().At.Seq > seq {
		last := len(r.chunks) - 1
		r.chunks[last] = r.chunks[last][:len(r.chunks[last])-1]
		if len(r.chunks[last]) == 0 {
			r.chunks = r.chunks[:last]
		}
		r.next--
	}
	if r.len() == 0 {
		return nil
	}
	if x := r.newest(); x.last() > seq {
		x.Count = uint8(seq - x.At.Seq + 1)
	}
	r.rebuild()
	return r
}

// matches returns the records of a key and block.
func (r *records) matches(key *Key, block uint64) iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		if r == nil {
			return
		}
		if r.table == nil {
			for x := range r.all() {
				if x.Key == *key && x.block() == block && !yield(x) {
					return
				}
			}
			return
		}
		for slot := r.slot(key, block); r.table[slot] != 0; slot = r.after(slot) {
			number := r.table[slot]
			if number-r.oldest >= r.next-r.oldest {
				continue // the record was dropped
			}
			if x := r.at(number); x.Key == *key && x.block() == block && !yield(x) {
				return
			}
		}
	}
}

// recordSeeds are random, so that nobody can choose names whose keys collide in the table.
var recordSeeds = [2]uint64{rand.Uint64(), rand.Uint64()}

// slot returns where the search for a key begins.
func (r *records) slot(key *Key, block uint64) int {
	a, b := key.halves()
	hi, lo := bits.Mul64(a^recordSeeds[0]^block*0x9e3779b97f4a7c15, b^recordSeeds[1])
	slot, _ := bits.Mul64(hi^lo, uint64(len(r.table)))
	return int(slot)
}

func (r *records) after(slot int) int {
	if slot++; slot == len(r.table) {
		return 0
	}
	return slot
}

// index puts a record into the table. It takes the slot of a record that is gone, if one is on the way.
func (r *records) index(number uint32) {
	x := r.at(number)
	slot := r.slot(&x.Key, x.block())
	for r.table[slot] != 0 && r.table[slot]-r.oldest < r.next-r.oldest {
		slot = r.after(slot)
	}
	if r.table[slot] == 0 {
		r.free--
	}
	r.table[slot] = number
}

// rebuild makes a table that is half full, or none.
func (r *records) rebuild() {
	if r.len() <= shortList {
		r.table, r.free = nil, 0
		return
	}
	r.table = make([]uint32, 2*r.len())
	r.free = len(r.table)
	for number := r.oldest; number != r.next; number++ {
		r.index(number)
	}
}

// renumber gives the records the lowest numbers again.
func (r *records) renumber() {
	by := r.first - chunkSize
	r.first, r.oldest, r.next = r.first-by, r.oldest-by, r.next-by
	if r.table != nil {
		r.rebuild()
	}
}
