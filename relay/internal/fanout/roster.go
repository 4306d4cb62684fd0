package fanout

// A roster is an unordered list that is walked round-robin, and may change during a walk.
type roster[T any] struct {
	items []T
	next  int // the item to visit next; wraps at the end
	left  int // visits that remain in this walk
}

// begin starts a walk once around, from where the last one stands.
func (r *roster[T]) begin() { r.left = len(r.items) }

// step returns the next item. left must be positive.
func (r *roster[T]) step() T {
	if r.next >= len(r.items) {
		r.next = 0
	}
	r.left--
	r.next++
	return r.items[r.next-1]
}

// add appends item and returns its index.
func (r *roster[T]) add(item T) uint32 {
	r.items = append(r.items, item)
	if r.left > 0 {
		r.left++ // the walk passes here too, and must still get around
	}
	return uint32(len(r.items) - 1)
}

// remove replaces item i with the last one, and returns that if it has moved. A walk that is under
// way may skip the moved item, so the caller must visit it.
func (r *roster[T]) remove(i uint32) (moved T, ok bool) {
	last := len(r.items) - 1
	moved = r.items[last]
	r.items[i] = moved
	clear(r.items[last:])
	r.items = r.items[:last]
	r.left = min(r.left, last)
	if cap(r.items) > 64 && last < cap(r.items)/4 {
		r.items = append(make([]T, 0, 2*last), r.items...)
	}
	return moved, int(i) != last
}
