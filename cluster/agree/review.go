package agree

import (
	"slices"
	"strings"
)

// Any topic may be concerned when a relay comes or goes, and a relay may hold a hundred thousand. So it
// looks at once only at those that cannot wait, and reviews the others in steps between its inputs. For
// them it is as if the news had come a moment later.

// reviewedPerCall is how many topics one call reviews.
const reviewedPerCall = 512

// topicList has all topics, in an order that depends on the inputs alone.
type topicList struct {
	all        []*topic
	unreviewed int // so many, at the beginning, may not have been reconciled since the view changed
}

func (l *topicList) add(t *topic) {
	t.index = int32(len(l.all))
	l.all = append(l.all, t)
}

// remove moves the last topic into the gap. At worst that one is reviewed twice.
func (l *topicList) remove(t *topic) {
	last := len(l.all) - 1
	l.all[t.index] = l.all[last]
	l.all[t.index].index = t.index
	l.all[last] = nil
	l.all = l.all[:last]
	l.unreviewed = min(l.unreviewed, last)
}

// some returns at most so many of the first left topics, and how many are before those. Steps that go from the
// end to the beginning miss no topic, whatever is removed between them.
func (l *topicList) some(left, most int) (topics []*topic, rest int) {
	left = min(left, len(l.all))
	rest = max(0, left-most)
	return l.all[rest:left], rest
}

// reconcileAll follows a change of who is here.
func (r *Relay) reconcileAll() {
	r.makeDetours()
	var first []*topic
	for _, t := range r.list.all {
		if r.needsReviewNow(t) {
			first = append(first, t)
		}
	}
	slices.SortFunc(first, func(a, b *topic) int { return strings.Compare(a.name, b.name) })
	r.list.unreviewed = len(r.list.all)
	r.turns.all.size, r.turns.copies.size = minWindow, minWindow // the copies may take another path now
	for _, t := range first {
		r.reconcile(t)
	}
	r.reviewSome()
	r.flush()
}

// needsReviewNow reports whether somebody waits for a topic, or whether it would do harm under the old view.
func (r *Relay) needsReviewNow(t *topic) bool {
	commitsAlone := t.own != nil && t.own.alone
	isUnderWay := t.hasTurn || t.role == candidate
	isAwaited := len(t.children) > 0 || r.isInUse(t)
	return commitsAlone || isUnderWay || isAwaited
}

// reviewSome takes the next step of the review.
func (r *Relay) reviewSome() {
	for l, n := &r.list, 0; l.unreviewed > 0 && n < r.reviewStep; n++ {
		l.unreviewed--
		r.reconcile(l.all[l.unreviewed])
	}
}
