package eventloop

import (
	"sync"
	"testing"

	"pgregory.net/rapid"
)

func TestQueueModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var q Queue[int]
		var model []int
		n := 0
		rt.Repeat(map[string]func(*rapid.T){
			"push": func(*rapid.T) {
				n++
				q.Push(n)
				model = append(model, n)
			},
			"pop": func(rt *rapid.T) {
				if len(model) == 0 {
					return
				}
				if got := q.Pop(); got != model[0] {
					rt.Fatalf("popped %d, want %d", got, model[0])
				}
				model = model[1:]
			},
			"": func(rt *rapid.T) {
				if q.Len() != len(model) {
					rt.Fatalf("length %d, want %d", q.Len(), len(model))
				}
			},
		})
	})
}

// A long queue whose array is full is not moved for each item.
func TestQueueIsSeldomMoved(t *testing.T) {
	const long = 10_000
	q := Queue[int]{items: make([]int, long)}
	moves := 0
	for range long {
		q.Push(q.Pop())
		if q.head <= 1 {
			moves++
		}
	}
	if moves > 2 {
		t.Errorf("%d items were moved %d times for as many others", long, moves)
	}
}

// A queue that never runs empty must not grow for ever.
func TestQueueReusesItsArray(t *testing.T) {
	var q Queue[int]
	for i := range 100000 {
		q.Push(i)
		if i > 10 {
			q.Pop()
		}
	}
	if cap(q.items) > 100 {
		t.Errorf("an array of %d for %d items", cap(q.items), q.Len())
	}
}

type numbered struct{ from, n int }

// Nothing is lost, each sender's order is kept, and a loop that rests is woken.
func TestInbox(t *testing.T) {
	var b Inbox[numbered]
	wake := make(chan struct{}, 1)
	const senders, each = 4, 5000
	var wg sync.WaitGroup
	for from := range senders {
		wg.Go(func() {
			for n := range each {
				if b.Push(numbered{from, n}) {
					select {
					case wake <- struct{}{}:
					default:
						t.Error("woken twice")
					}
				}
			}
		})
	}
	var next [senders]int
	for got := 0; got < senders*each; {
		if b.Sleep() {
			<-wake
		}
		for _, m := range b.Take() {
			if m.n != next[m.from] {
				t.Fatalf("sender %d: %d, want %d", m.from, m.n, next[m.from])
			}
			next[m.from]++
			got++
		}
	}
	wg.Wait()
	if b.Push(numbered{}) {
		t.Error("a loop that is awake is woken")
	}
	b.Take()
	b.Sleep()
	b.WakeUp()
	if b.Push(numbered{}) {
		t.Error("a loop that has risen is woken")
	}
}
