package agree

import (
	"maps"
	"slices"
	"strings"
)

// Note is one thing that a log learned: where else an entry stood, a lost branch, the origin's id of an event before those that are kept, or
// what was lost for everybody.
type Note struct {
	Alias    Alias
	Branch   Branch   // if Branch.Epoch is not zero
	OriginID string   // if it is not empty: of the event at Alias.Seq
	Vanished Position // see Log.noteVanished
	Merged   Position // see Log.noteMerged

	Value     MergedValue // if Value.Seq is not zero
	ReusedIDs bool        // see ids.go

	LostBefore uint64 // if not zero: values before this sequence may be missing from the state
}

// alias notes that the entry at seq also stood elsewhere. It says whether that is new.
func (l *Log) alias(seq uint64, former Position) bool {
	if seq <= l.base || seq > l.head() || l.position(seq) == former || slices.Contains(l.rare.former(seq), former) {
		return false
	}
	if l.rare == nil {
		l.rare = &rarities{}
	}
	l.rare.place(seq, former)
	l.note(Note{Alias: Alias{former, seq}})
	return true
}

// addLostBranch notes an epoch of a lost branch. It says whether that is new.
func (l *Log) addLostBranch(b Branch) bool {
	if l.spans.find(b.Epoch) >= 0 || slices.ContainsFunc(l.lost, func(o Branch) bool { return o.Epoch == b.Epoch }) {
		return false
	}
	l.lost = append(slices.Clip(l.lost), b)
	if len(l.lost) > maxBranches {
		l.lost = slices.Clone(l.lost[1:])
	}
	l.note(Note{Branch: b})
	return true
}

// noteVanished notes positions from which on the rest of an epoch was lost with a relay that crashed, if there was more.
func (l *Log) noteVanished(from ...Position) {
	const most = 8
	for _, p := range from {
		if slices.Contains(l.rare.vanishedFrom(), p) {
			continue
		}
		if l.rare == nil {
			l.rare = &rarities{}
		}
		all := append(slices.Clip(l.rare.vanished), p)
		l.rare.vanished = all[max(0, len(all)-most):]
		l.note(Note{Vanished: p})
	}
}

// retractVanished drops the suspected losses at which a peer's log goes on with another epoch. A
// restart cannot tell a crash from a handover. If that epoch began after a loss, the peer's notes say so.
func (l *Log) retractVanished(peer Lineage) {
	if len(l.rare.vanishedFrom()) == 0 {
		return
	}
	l.rare.vanished = slices.DeleteFunc(slices.Clone(l.rare.vanished), func(p Position) bool {
		i := peer.find(p.Epoch)
		return i >= 0 && i+1 < len(peer) && peer[i+1].First == p.Seq
	})
}

// noteList is what a log learned after the entries it is about, for relays that copy the log.
type noteList struct {
	recent  []Note
	dropped int // how many came before
}

func (l *Log) note(n Note) {
	const keep = 1024 // a peer that has missed more gets all notes that are right now
	if l.notes == nil {
		l.notes = &noteList{}
	}
	list := l.notes
	if list.recent = append(list.recent, n); len(list.recent) > 2*keep {
		list.dropped += len(list.recent) - keep
		list.recent = slices.Clone(list.recent[len(list.recent)-keep:])
	}
}

// noted returns how many notes there were so far. notesAfter returns the later ones, or all that are right now if some of those were
// dropped.
func (l *Log) noted() int {
	if l.notes == nil {
		return 0
	}
	return l.notes.dropped + len(l.notes.recent)
}

func (l *Log) notesAfter(n int) []Note {
	if n >= l.noted() {
		return nil
	}
	if n >= l.notes.dropped {
		return slices.Clone(l.notes.recent[n-l.notes.dropped:])
	}
	return l.allNotes(l.head())
}

// allNotes returns what a peer may not know that has the entries up to seq.
func (l *Log) allNotes(seq uint64) []Note {
	var notes []Note
	for _, b := range l.lost {
		notes = append(notes, Note{Branch: b})
	}
	if gone := l.newestGone(); gone.id != "" {
		notes = append(notes, Note{OriginID: gone.id, Alias: Alias{Seq: gone.seq}})
	}
	for _, p := range l.rare.vanishedFrom() {
		notes = append(notes, Note{Vanished: p})
	}
	for _, p := range l.rare.mergedEnds() {
		notes = append(notes, Note{Merged: p})
	}
	if before := l.lostBefore(); before > 0 && !l.hasLocalLoss() {
		notes = append(notes, Note{LostBefore: before})
	}
	for _, v := range l.rare.originalsUpTo(max(seq, l.base)) {
		notes = append(notes, Note{Value: v})
	}
	if l.reusesIDs() {
		notes = append(notes, Note{ReusedIDs: true})
	}
	for _, a := range l.rare.aliases(l.base, seq) {
		notes = append(notes, Note{Alias: a})
	}
	return notes
}

// apply adds notes of a peer's log. It says whether one of them tells where else an entry stood.
func (l *Log) apply(notes []Note) (placed bool) {
	for _, n := range notes {
		switch {
		case n.Branch.Epoch != 0:
			l.addLostBranch(n.Branch)
		case n.OriginID != "":
			l.noteGone(goneEvent{n.Alias.Seq, n.OriginID})
		case n.Vanished.Seq != 0:
			l.noteVanished(n.Vanished)
		case n.Merged.Seq != 0:
			l.noteMerged(n.Merged)
		case n.LostBefore != 0:
			l.markPartial(n.LostBefore - 1)
		case n.Value.Seq != 0:
			l.noteOriginal(n.Value)
		case n.ReusedIDs:
			l.noteReusedIDs()
		default:
			placed = l.alias(n.Alias.Seq, n.Alias.Former) || placed
		}
	}
	return placed
}

// notePull notes a pull of a feed, if it is the newest.
func (l *Log) notePull(m FeedMark) {
	if l.marks[m.Name].before(m) {
		put(&l.marks, m.Name, FeedMark{Name: m.Name, Epoch: m.Epoch, Pull: m.Pull})
	}
}

func (l *Log) newestPulls() []FeedMark {
	return slices.SortedFunc(maps.Values(l.marks), func(a, b FeedMark) int { return strings.Compare(a.Name, b.Name) })
}
