package agree

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// A log knows what was published under a publisher's key, also if the event was evicted, but not if it was cut.
func TestPublished(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now := time.Unix(1000, 0)
		l := newLog(&Limits{})
		var all []Entry // in the order of the log, from sequence 1 on
		event := func(key string, number uint64) Entry {
			e := Entry{Key: KeyOf(key), Number: number, Body: fmt.Append(nil, "data: ", key, " ", number, "\n")}
			if number == 0 {
				e.Sum = sum("", e.Body)
			}
			return e
		}
		singles := 0
		next := func(key string) uint64 {
			for i := len(all) - 1; i >= 0; i-- {
				if all[i].Key == KeyOf(key) {
					return all[i].Number + 1
				}
			}
			return 1
		}
		t.Repeat(map[string]func(*rapid.T){
			"": func(t *rapid.T) {
				for i := range all {
					e := all[i]
					res, known := l.findRepeated(&e)
					if !known || res.Outcome != Duplicate {
						t.Fatalf("event %d is not known: %+v", i+1, res)
					}
					if e.Number == 0 {
						if e.Sum++; l.allNew([]Entry{e}) {
							t.Fatalf("event %d is unheard of", i+1)
						}
						if res, _ := l.findRepeated(&e); res.Outcome != Conflict {
							t.Fatalf("another event under the key of event %d: %+v", i+1, res)
						}
					}
				}
				for _, key := range []string{"a", "b"} {
					e := event(key, next(key))
					if res, known := l.findRepeated(&e); known {
						t.Fatalf("event %d of %s is known before it is published: %+v", e.Number, key, res)
					}
				}
			},
			"copy": func(t *rapid.T) { // what is not committed may be lost, and is then published again
				c := newLog(&Limits{})
				c.addRecords(l.evictedRecords(l.visible))
				for i := l.visible; i < l.head(); i++ {
					if res, known := c.findRepeated(&all[i]); known {
						t.Fatalf("a copy knows event %d, which is not committed: %+v", i+1, res)
					}
				}
			},
			"publish": func(t *rapid.T) {
				key := rapid.SampledFrom([]string{"a", "b", ""}).Draw(t, "key")
				for range rapid.IntRange(1, 100).Draw(t, "n") {
					e := event(key, next(key))
					if key == "" {
						singles++
						e = event(fmt.Sprint("single ", singles), 0)
					}
					e.Position, e.Commit = pos(1, l.head()+1), now.UnixMilli()
					all = append(all, e)
					l.append(&e)
				}
			},
			"show": func(t *rapid.T) {
				if upTo := rapid.Uint64Range(l.visible, l.head()).Draw(t, "up to"); upTo > l.visible {
					l.show(upTo)
				}
			},
			"evict": func(t *rapid.T) {
				l.evict(rapid.Uint64Range(0, l.visible).Draw(t, "up to"))
				l.forget(now, time.Minute)
			},
			"cut": func(t *rapid.T) {
				seq := rapid.Uint64Range(l.visible, l.head()).Draw(t, "after")
				l.cut(seq)
				all = all[:seq]
			},
		})
	})
}

// Two relays pulled a feed, one after the other, and both sent the same event to the owner of its topic. The owner has not committed it yet. A
// relay that copies the log without the event must not say that it is published.
func TestCopyWithoutAnUncommittedEvent(t *testing.T) {
	l := newLog(&Limits{})
	entries(l, 1, 2, nil)
	l.append(&Entry{Position: pos(1, 3), Key: KeyOf("first"), Number: 1})
	again := Entry{Key: KeyOf("second"), Number: 1}
	l.addPast(Record{Key: again.Key, At: pos(1, 3), Value: again.Number, Count: 1})
	for _, upTo := range []uint64{2, 3} {
		c := newLog(&Limits{})
		c.addRecords(l.evictedRecords(upTo))
		if _, known := c.findRepeated(&again); known != (upTo == 3) {
			t.Errorf("a copy up to %d knows event 3: %v", upTo, known)
		}
	}
}

// A merged event has a record for each of its positions. If a copy added one of them again, they would
// multiply with each change of the standby, until a copy takes longer than its timeout.
func TestCopiesDoNotMultiplyRecords(t *testing.T) {
	s := newScenario(t, "ab", smallRing)
	s.publish("a", ".")
	s.split("a", "b")
	s.publish("a", "x#both"+evictAll)
	s.publish("b", "x#both"+evictAll)
	s.split("ab")
	a, b := s.log("a"), s.log("b")
	exchange := func() int {
		a.addRecords(b.evictedRecords(b.head()))
		b.addRecords(a.evictedRecords(a.head()))
		return a.past.len() + b.past.len()
	}
	want := exchange()
	for range 5 {
		exchange()
	}
	if got := exchange(); got != want {
		t.Errorf("%d records after more copies, want %d", got, want)
	}
}
