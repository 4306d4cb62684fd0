//go:build linux

package crowd

import (
	"testing"

	"pgregory.net/rapid"
)

// A reader of a ledger has the numbers of the events that it is yet to get.
type scriptedReader struct {
	events []uint64
	last   *entry
}

// Readers start anywhere and go at any pace. Some miss an event or get one again. Whoever is first, the ledger counts
// exactly those, as long as one reader has every event.
func TestLedgerCountsFaultsInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const events = 30
		var want faults
		missed, doubled := map[uint64]bool{}, map[uint64]bool{}
		var readers []*scriptedReader
		for i := range rapid.IntRange(1, 6).Draw(t, "readers") {
			r := &scriptedReader{}
			first := uint64(0)
			if i > 0 {
				first = rapid.Uint64Range(0, events-1).Draw(t, "first")
			}
			for n := first; n < events; n++ {
				mayFail := i > 0 && n > first && n < events-1
				switch fault := rapid.IntRange(0, 12).Draw(t, "fault"); {
				case mayFail && fault == 1:
					want.missed++
					missed[n] = true
				case mayFail && fault == 2:
					want.doubled++
					doubled[n] = true
					r.events = append(r.events, n, n)
				default:
					r.events = append(r.events, n)
				}
			}
			readers = append(readers, r)
		}
		want.missedEvents, want.doubledEvents = uint64(len(missed)), uint64(len(doubled))

		l := newLedger(64)
		for len(readers) > 0 {
			i := rapid.IntRange(0, len(readers)-1).Draw(t, "next")
			r := readers[i]
			r.last = l.record(r.last, eventKey{id: r.events[0]}, 1)
			if r.events = r.events[1:]; len(r.events) == 0 {
				readers = append(readers[:i], readers[i+1:]...)
			}
		}
		if got := l.faults(); got != want {
			t.Fatalf("%+v, want %+v", got, want)
		}
	})
}

func TestLedgerCountsAReplayThatBeginsTooEarly(t *testing.T) {
	l := newLedger(64)
	var last *entry
	for _, n := range []uint64{1, 2, 3, 4, 2, 3, 4, 5} {
		last = l.record(last, eventKey{id: n}, 1)
	}
	if got, want := l.faults(), (faults{doubled: 3, doubledEvents: 3}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestLedgerIsBoundedAndKeepsItsCounts(t *testing.T) {
	const size = 16
	l := newLedger(size)
	var whole, lossy *entry
	stuck := l.record(nil, eventKey{id: 0}, 1)
	for n := range uint64(1000) {
		whole = l.record(whole, eventKey{id: n}, 1)
		if n%100 != 50 {
			lossy = l.record(lossy, eventKey{id: n}, 1)
		}
	}
	if got, want := l.faults(), (faults{missed: 10, missedEvents: 10}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if len(l.entries) != size || len(l.byID) != size || len(l.forks) != 0 || stuck.edges != nil {
		t.Errorf("it keeps %d entries, %d forks, and %v for a stuck reader; want %d and nothing else", len(l.entries), len(l.forks), stuck.edges, size)
	}
}
