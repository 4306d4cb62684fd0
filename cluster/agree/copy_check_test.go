package agree

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"freshet/ringbuf"
)

// A peer's inconsistent copy leaves the log as it is, and the relay catches up once the copies are right.
func TestInconsistentCopyIsRejected(t *testing.T) {
	for role, names := range map[string]string{"candidate": "cab", "standby": "acb", "follower": "abc"} {
		t.Run(role, func(t *testing.T) {
			s := newScenario(t, names, ringbuf.Rule{})
			s.publish("c", "first")
			seen := s.head("c")
			s.split("ab", "c")
			s.publish("a", "second")
			spoil := func(c *Copy) { c.Lineage = append(slices.Clone(c.Lineage), Span{c.Lineage[0].Epoch, 3}) }
			s.loses = func(m Message) bool {
				switch copied := m.(type) {
				case Begin:
					spoil(&copied.Copy)
					m = copied
				case Pulled:
					spoil(&copied.Copy)
					m = copied
				case Append:
					if !copied.First || s.relays["c"].topics[s.topic].standby.epoch != copied.Epoch {
						return false
					}
					spoil(&copied.Copy)
					m = copied
				default:
					return false
				}
				s.relays["c"].Receive(s.now, "a", m)
				return true
			}
			s.split("abc")
			if !slices.Contains(s.notices, "c rejected") {
				t.Errorf("nothing was rejected: %v", s.notices)
			}
			s.want("the log meanwhile", scriptOf(s.log("c").after(0, 9)), "first")
			s.loses = nil
			s.pass(time.Minute)
			s.want("replay", s.resume("c", seen), "second")
		})
	}
}

func TestInconsistentPageLeavesAGap(t *testing.T) {
	r, now := New(Config{Name: "a", Alone: true, History: true}), epochStart
	r.SetGapEvent(func(string, Position) []byte { return []byte("gap") })
	for _, at := range []Position{pos(1, 1), pos(2, 2)} {
		c := Copy{Common: at.Seq - 1, Base: at.Seq - 1, Lineage: Lineage{{1, 1}}, Entries: []Entry{{Position: at, Body: []byte("x")}}}
		r.Restore(now, Page{Topic: "t", Copy: c, Changed: now.UnixMilli()})
	}
	r.Restored(now)
	r.View(now, membersOf("a"))
	r.Open(now, "t", false)
	if got := scriptOf(r.topics["t"].log.after(0, 9)); got != "x GAP" {
		t.Errorf("the log is %q, want the first event and a gap", got)
	}
}

// drawCopy returns a copy that continues a log, forks from it or replaces it, often with a wrong number in it.
func drawCopy(random *rand.Rand, l *Log) Copy {
	c := Copy{Common: l.head()}
	if random.IntN(3) == 0 {
		c.Common = random.Uint64N(l.head() + 3)
	}
	c.Base = c.Common + random.Uint64N(2)*random.Uint64N(4)
	c.Anew, c.Lineage = c.Base != l.head(), slices.Clone(l.spans.upTo(c.Common))
	head := c.Base + random.Uint64N(5)
	for seq := c.Common + 1; seq <= head+1; seq++ {
		for len(c.Lineage) == 0 || random.IntN(3) == 0 {
			c.Lineage = append(c.Lineage, Span{1 + random.Uint64N(30), seq})
		}
		if c.Base < seq && seq <= head {
			c.Entries = append(c.Entries, Entry{Position: pos(c.Lineage.at(seq), seq), Body: scripted("k=v").Body})
		}
	}
	numbers := []*uint64{&c.Common, &c.Base}
	for i := range c.Lineage {
		numbers = append(numbers, &c.Lineage[i].Epoch, &c.Lineage[i].First)
	}
	for i := range c.Entries {
		numbers = append(numbers, &c.Entries[i].Epoch, &c.Entries[i].Seq)
	}
	for random.IntN(3) == 0 {
		*numbers[random.IntN(len(numbers))] = random.Uint64N(12)
	}
	c.Lineage = c.Lineage[random.IntN(2)*random.IntN(len(c.Lineage)+1):]
	return c
}

// checkDrawnCopies gives a log copies from peers, or pages. Whatever it accepts, it can be copied in turn.
func checkDrawnCopies(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	r := New(Config{Name: "a", Limits: Limits{Events: 6, Keys: 2}})
	r.SetGapEvent(func(string, Position) []byte { return []byte("gap") })
	r.set(epochStart)
	x := r.topic("t")
	for range 8 {
		c := drawCopy(random, x.target())
		t.Logf("%v up to %d gets %v, common %d, base %d, %d entries", x.target().spans, x.target().head(), c.Lineage, c.Common, c.Base, len(c.Entries))
		if seed%2 == 0 {
			r.Restore(epochStart, Page{Topic: "t", Copy: c})
		} else if x.target().fit(&c) == nil {
			r.receive(x, c)
			r.reveal(x, random.Uint64N(2*x.target().head()+1))
			x.target().visibleRing()
		}
		l := x.target()
		if err := newLog(l.limits).fit(new(l.copyFor(nil, 0, l.head()))); err != nil {
			t.Fatalf("seed %d: a copy of the log %v is rejected: %v", seed, l.spans, err)
		}
	}
}

func FuzzCopies(f *testing.F) {
	for seed := range uint64(200) {
		f.Add(seed)
	}
	f.Fuzz(checkDrawnCopies)
}
