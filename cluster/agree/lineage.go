package agree

import (
	"slices"
	"sort"
)

// Span says at which sequence an epoch begins. The epoch has no entry if the next one begins at the same sequence: the owner has replaced
// its standby, and appended nothing before.
type Span struct{ Epoch, First uint64 }

// Lineage says where each epoch of a log begins, oldest first. Logs and messages share it, so it is never changed in place.
type Lineage []Span

// These bounds are variables only so that the simulator can lower them.
var (
	// recentSpans is how many epochs a request or a page of the history names, and how many releases up to 0.8.0
	// remember. A longer lineage drops epochs without entries.
	recentSpans = 128
	// maxSpans limits a lineage, except for the epochs whose events are kept. Ids of forgotten epochs are unknown.
	maxSpans = 1024
	// maxBranches limits how many lost branches a log remembers.
	maxBranches = 64
)

// spanMemory is the size of a Span in bytes.
const spanMemory = 16

// recent returns the last recentSpans epochs.
func (l Lineage) recent() Lineage { return l[max(0, len(l)-recentSpans):] }

// since returns the recent epochs, and all from that of the entry at seq on.
func (l Lineage) since(seq uint64) Lineage { return l[min(l.index(seq), len(l)-len(l.recent())):] }

// isShortened reports whether epochs with entries are missing at the beginning.
func (l Lineage) isShortened() bool { return len(l) > 0 && l[0].First > 1 }

// trimmed applies the bounds to the lineage of a log that keeps the entries after base.
func (l Lineage) trimmed(base uint64) Lineage {
	for i := 1; i < len(l)-1 && len(l) > recentSpans; {
		if l[i].First == l[i+1].First {
			l = slices.Concat(l[:i], l[i+1:])
		} else {
			i++
		}
	}
	return l[min(l.index(base), max(0, len(l)-maxSpans)):]
}

// lastBefore returns the last sequence that precedes all epochs from the given one on, in a log that ends at head.
func (l Lineage) lastBefore(epoch, head uint64) uint64 {
	for _, s := range l {
		if s.Epoch >= epoch {
			return s.First - 1
		}
	}
	return head
}

// find returns the index of an epoch, or -1.
func (l Lineage) find(epoch uint64) int {
	for i := len(l) - 1; i >= 0; i-- {
		if l[i].Epoch == epoch {
			return i
		}
	}
	return -1
}

// last returns the last sequence of epoch i in a log that ends at head; First-1 if the epoch has no entry.
func (l Lineage) last(i int, head uint64) uint64 {
	if i+1 < len(l) {
		return l[i+1].First - 1
	}
	return max(head, l[i].First-1)
}

// has says that a log with this lineage, which ends at head, has or had an entry at p.
func (l Lineage) has(p Position, head uint64) bool {
	i := l.find(p.Epoch)
	return i >= 0 && p.Seq >= l[i].First && p.Seq <= l.last(i, head)
}

// at returns the epoch of the entry with this sequence. If several epochs begin there, the last one has the entry.
func (l Lineage) at(seq uint64) uint64 {
	if len(l) == 0 {
		return 0
	}
	return l[l.index(seq)].Epoch
}

// index returns the index of that epoch. Before the first entry, that is the oldest one that is known.
func (l Lineage) index(seq uint64) int {
	if last := len(l) - 1; last >= 0 && l[last].First <= seq {
		return last
	}
	return max(0, sort.Search(len(l), func(i int) bool { return l[i].First > seq })-1)
}

// newest returns the epoch that the log is in.
func (l Lineage) newest() uint64 {
	if len(l) == 0 {
		return 0
	}
	return l[len(l)-1].Epoch
}

// upTo returns the lineage of the log if it ended at seq. Epochs that begin right after seq stay: the log had entered them.
func (l Lineage) upTo(seq uint64) Lineage {
	n := len(l)
	for n > 0 && l[n-1].First > seq+1 {
		n--
	}
	return l[:n:n]
}

// common returns the highest sequence up to which two logs are equal. Only one relay appends in an epoch, so two logs that both have the
// epoch are equal as far as both have entries of it. If shared is false, they have nothing in common.
func common(a Lineage, ahead uint64, b Lineage, bhead uint64) (seq uint64, shared bool) {
	for i := len(a) - 1; i >= 0 && a.last(i, ahead) >= seq; i-- {
		j := b.find(a[i].Epoch)
		if j < 0 || a[i].First != b[j].First {
			continue
		}
		shared = true
		seq = max(seq, min(a.last(i, ahead), b.last(j, bhead)))
	}
	return seq, shared
}

// Branch is an epoch of a lost branch: it began at the sequence First, after the position After.
type Branch struct {
	Epoch, First uint64
	After        Position
}

// branches lists the epochs that begin after the sequence fork.
func (l Lineage) branches(fork uint64) []Branch {
	var lost []Branch
	for i, s := range l {
		if s.First <= fork {
			continue
		}
		after := Position{Seq: s.First - 1}
		if i > 0 {
			after.Epoch = l[:i].at(after.Seq)
		}
		lost = append(lost, Branch{Epoch: s.Epoch, First: s.First, After: after})
	}
	return lost
}
