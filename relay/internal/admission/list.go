package admission

// A list is doubly linked through nodes that are part of its values, so it allocates nothing. The
// zero value is empty.
type list[T any] struct {
	front, back *node[T]
	len         int
}

// A node is in at most one list.
type node[T any] struct {
	value      *T
	list       *list[T]
	prev, next *node[T]
}

// pushBack moves n to the end of l.
func (l *list[T]) pushBack(n *node[T]) {
	n.unlink()
	l.link(n, nil)
}

// insert moves n before the first value of l that is later, or else to the end.
func (l *list[T]) insert(n *node[T], isLater func(*T) bool) {
	n.unlink()
	next := l.front
	for next != nil && !isLater(next.value) {
		next = next.next
	}
	l.link(n, next)
}

// link adds n before next; nil = at the end.
func (l *list[T]) link(n, next *node[T]) {
	n.list, n.next = l, next
	if next == nil {
		n.prev = l.back
		l.back = n
	} else {
		n.prev = next.prev
		next.prev = n
	}
	if n.prev == nil {
		l.front = n
	} else {
		n.prev.next = n
	}
	l.len++
}

// first returns nil if l is empty.
func (l *list[T]) first() *T {
	if l.front == nil {
		return nil
	}
	return l.front.value
}

// all yields the values in order. The loop may unlink the value that it has.
func (l *list[T]) all(yield func(*T) bool) {
	for n := l.front; n != nil; {
		next := n.next
		if !yield(n.value) {
			return
		}
		n = next
	}
}

// unlink takes n out of its list, if it is in one.
func (n *node[T]) unlink() {
	l := n.list
	if l == nil {
		return
	}
	if n.prev == nil {
		l.front = n.next
	} else {
		n.prev.next = n.next
	}
	if n.next == nil {
		l.back = n.prev
	} else {
		n.next.prev = n.prev
	}
	l.len--
	n.list, n.prev, n.next = nil, nil, nil
}

// keepIn leaves n in its place if it is in l, and otherwise moves it there. nil is no list.
func (n *node[T]) keepIn(l *list[T]) {
	switch l {
	case n.list:
	case nil:
		n.unlink()
	default:
		l.pushBack(n)
	}
}
