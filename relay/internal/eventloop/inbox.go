package eventloop

import "sync"

// An Inbox has the tasks for one loop. Its length is bounded, because each connection, stream and part of a fanout is in it once at most.
type Inbox[T any] struct {
	mu     sync.Mutex
	tasks  []T
	asleep bool // the loop waits, or is about to

	// Owned by the loop.
	taken []T // the tasks before, whose array is used again
}

// Push adds a task, and reports whether the caller must wake the loop.
func (b *Inbox[T]) Push(t T) (wake bool) {
	b.mu.Lock()
	b.tasks = append(b.tasks, t)
	wake = b.asleep
	b.asleep = false
	b.mu.Unlock()
	return wake
}

// Take returns all tasks, in order. The slice is valid until the next call.
func (b *Inbox[T]) Take() []T {
	clear(b.taken)
	b.mu.Lock()
	b.tasks, b.taken = b.taken[:0], b.tasks
	b.mu.Unlock()
	return b.taken
}

// Sleep announces that the loop will wait. It reports false if there are tasks.
func (b *Inbox[T]) Sleep() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.asleep = len(b.tasks) == 0
	return b.asleep
}

// WakeUp is called after Sleep when the loop goes on.
func (b *Inbox[T]) WakeUp() {
	b.mu.Lock()
	b.asleep = false
	b.mu.Unlock()
}
