package eventloop

import (
	"math/bits"
)

// A Tick is a time since the engine's start, in a unit that the engine chooses. It may wrap, so
// ticks are compared by their difference.
type Tick uint32

// After reports whether t is later than u.
func (t Tick) After(u Tick) bool { return int32(t-u) > 0 }

const wheelSlots = 4096 // later alarms stay for several rounds

// A Wheel has one alarm for each connection or stream of a loop. Activity does not postpone an
// alarm: when it fires, its owner checks what is due and sets it again. So a delivery costs no timer.
type Wheel[T any] struct {
	now      Tick
	armed    int
	slots    [wheelSlots]*Alarm[T]
	occupied [wheelSlots / 64]uint64 // which slots are not empty
	later    []*Alarm[T]             // alarms of the current slot that are due in another round; its array is used again
}

// An Alarm is one entry of a wheel.
type Alarm[T any] struct {
	next, prev *Alarm[T]
	due        Tick
	armed      bool
	Owner      T // passed to fire
}

// Set has a fire at due, or at the next tick if due has passed.
func (w *Wheel[T]) Set(a *Alarm[T], due Tick) {
	if a.armed {
		w.Unset(a)
	}
	if !due.After(w.now) {
		due = w.now + 1
	}
	a.due, a.armed = due, true
	i := due % wheelSlots
	a.prev, a.next = nil, w.slots[i]
	if a.next != nil {
		a.next.prev = a
	}
	w.slots[i] = a
	w.occupied[i/64] |= 1 << (i % 64)
	w.armed++
}

// SetBefore has a fire at due at the latest.
func (w *Wheel[T]) SetBefore(a *Alarm[T], due Tick) {
	if !a.armed || a.due.After(due) {
		w.Set(a, due)
	}
}

// Now returns the tick of the last Advance.
func (w *Wheel[T]) Now() Tick { return w.now }

// Unset cancels a, if it is set.
func (w *Wheel[T]) Unset(a *Alarm[T]) {
	if !a.armed {
		return
	}
	i := a.due % wheelSlots
	if a.prev != nil {
		a.prev.next = a.next
	} else {
		w.slots[i] = a.next
		if a.next == nil {
			w.occupied[i/64] &^= 1 << (i % 64)
		}
	}
	if a.next != nil {
		a.next.prev = a.prev
	}
	a.next, a.prev, a.armed = nil, nil, false
	w.armed--
}

// Advance moves to now and fires what has become due. fire may set and unset any alarm.
func (w *Wheel[T]) Advance(now Tick, fire func(owner T)) {
	steps := now - w.now
	if int32(steps) <= 0 {
		return
	}
	if w.armed == 0 {
		w.now = now
		return
	}
	i := w.now + 1
	if steps > wheelSlots {
		i, steps = now-wheelSlots+1, wheelSlots
	}
	w.now = now // so that fire does not set alarms in slots that were passed already
	for ; steps > 0; i, steps = i+1, steps-1 {
		slot := i % wheelSlots
		if w.occupied[slot/64]&(1<<(slot%64)) == 0 {
			continue
		}
		w.later = w.later[:0]
		for a := w.slots[slot]; a != nil; a = w.slots[slot] {
			due := a.due
			w.Unset(a)
			if due.After(now) {
				a.due = due
				w.later = append(w.later, a)
			} else {
				fire(a.Owner)
			}
		}
		for _, a := range w.later {
			if !a.armed {
				w.Set(a, a.due)
			}
		}
	}
}

// Next returns the earliest tick at which an alarm may be due, if there is one.
func (w *Wheel[T]) Next() (Tick, bool) {
	if w.armed == 0 {
		return 0, false
	}
	first := w.now + 1
	slot := first % wheelSlots
	word := int(slot / 64)
	found := w.occupied[word] &^ (1<<(slot%64) - 1)
	for n := 0; n <= len(w.occupied); n++ {
		if found != 0 {
			at := Tick(word*64 + bits.TrailingZeros64(found))
			return first + (at-slot)%wheelSlots, true
		}
		word = (word + 1) % len(w.occupied)
		found = w.occupied[word]
	}
	return 0, false
}
