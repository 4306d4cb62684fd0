package agree

import "slices"

// ancestry orders the positions of a log and of its lost branches, which together form a tree.
type ancestry struct{ router }

// ancestry returns the tree as it is now, including entries that are not committed.
func (l *Log) ancestry() *ancestry {
	return &ancestry{router{spans: l.spans, lost: l.lost, visible: l.head(), head: l.head()}}
}

// fork returns the sequence at which the path to p leaves the log; 0 if p is unknown.
func (a *ancestry) fork(p Position) uint64 {
	at, _, _ := a.locate(p)
	return at
}

// precedes reports whether a subscriber that has read up to q has passed p.
func (a *ancestry) precedes(p, q Position) bool {
	if p.Epoch == q.Epoch || p.Seq >= q.Seq {
		return p.Seq < q.Seq
	}
	fork, runs, _ := a.locate(q)
	return p.Seq <= fork && a.spans.has(p, a.head) || inRuns(runs, p)
}

// anyPrecedes is precedes for an event with several positions.
func (a *ancestry) anyPrecedes(event []Position, q Position) bool {
	return slices.ContainsFunc(event, func(p Position) bool { return a.precedes(p, q) })
}

func inRuns(runs []lostRun, p Position) bool {
	return slices.ContainsFunc(runs, func(q lostRun) bool {
		return q.epoch == p.Epoch && q.from <= p.Seq && p.Seq <= q.to
	})
}

// positions returns all positions of the entry at seq: on lost branches, and last in this log.
func (l *Log) positions(seq uint64) []Position {
	return append(l.rare.former(seq), l.position(seq))
}
