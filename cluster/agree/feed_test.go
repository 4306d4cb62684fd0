package agree

import (
	"fmt"
	"testing"
	"time"
)

// feeding is a topic's owner that is alone and gets events of feeds.
type feeding struct {
	t   *testing.T
	r   *Relay
	now time.Time
	n   uint64

	sent  []Entry
	again bool // the next event is sent under the key of the last, because the answer was lost
}

func newFeeding(t *testing.T) *feeding {
	f := &feeding{t: t, r: New(Config{Name: "r1"}), now: time.Unix(1_700_000_000, 0)}
	f.r.View(f.now, []Member{{Name: "r1", State: Ready}})
	return f
}

// bring publishes an event of a feed and checks the outcome.
func (f *feeding) bring(mark FeedMark, id, body string, want Outcome) Result {
	f.t.Helper()
	f.n++
	mark.Name = "f"
	entries := []Entry{{ID: id, Body: []byte(body), Feed: mark}}
	if f.again {
		entries[0].Key, entries[0].Number, f.again = f.sent[0].Key, f.sent[0].Number, false
	}
	f.sent = entries
	f.r.Publish(f.now, "t", entries, f.n)
	for range 10 {
		for _, d := range f.r.Take().Decisions {
			if a, ok := d.(Answer); ok && a.Ticket == f.n {
				if a.Result.Outcome != want {
					f.t.Errorf("%q %q of pull %d/%d: outcome %d, want %d", id, body, mark.Epoch, mark.Pull, a.Result.Outcome, want)
				}
				return a.Result
			}
		}
		f.now = f.now.Add(100 * time.Millisecond)
		f.r.Tick(f.now)
	}
	f.t.Fatalf("no answer to %q", id)
	return Result{}
}

func TestOriginRepeats(t *testing.T) {
	f := newFeeding(t)
	first := FeedMark{Epoch: 5, Pull: 1}
	f.bring(first, "1", "one", Committed)
	f.bring(first, "2", "two", Committed)
	if res := f.bring(first, "2", "another", Committed); res.ID != "" {
		t.Errorf("an id in use became the id %q of another event", res.ID)
	}
	f.bring(first, "1", "one", Committed) // not after a reconnect: a new event, whatever it is called

	again := FeedMark{Epoch: 5, Pull: 2}
	f.bring(again, "2", "two", Duplicate)
	f.bring(again, "2", "another", Duplicate) // known by its bytes, although the id was not its own
	f.bring(again, "3", "three", Committed)
	f.bring(again, "2", "two", Committed) // the run is broken

	f.bring(first, "4", "four", Stale) // on a connection that has been replaced
	f.bring(FeedMark{Epoch: 5, Pull: 3}, "", "two", Committed)
}

// One commit of a feed can have more events than the log keeps, and a successor replays them all.
func TestOriginRepeatsMoreThanTheLogKeeps(t *testing.T) {
	const events = 5 * fewRuns
	f := newFeeding(t)
	f.r = New(Config{Name: "r1", Limits: Limits{Events: 100}})
	f.r.View(f.now, []Member{{Name: "r1", State: Ready}})
	for n := range events {
		f.bring(FeedMark{Epoch: 5}, fmt.Sprint(n), "x", Committed)
	}
	log := f.r.topics["t"].log
	if copied := len(log.evictedRecords(log.head())); copied > 2*fewRuns {
		t.Errorf("a copy has %d records", copied)
	}
	f.now = f.now.Add(time.Minute)
	f.r.Tick(f.now)
	for n := 0; n < events && !t.Failed(); n++ {
		f.bring(FeedMark{Epoch: 6}, fmt.Sprint(n), "x", Duplicate)
	}
	f.now = f.now.Add(2 * f.r.cfg.KeyAge)
	if f.r.Tick(f.now); log.items.len() > fewRuns {
		t.Errorf("long after the feed's last event, the log remembers %d items", log.items.len())
	}
}

func TestFormerOwnerOfAFeed(t *testing.T) {
	f := newFeeding(t)
	f.bring(FeedMark{Epoch: 5, Pull: 1}, "1", "one", Committed)
	f.bring(FeedMark{Epoch: 5, Pull: 1}, "3", "three", Committed) // it is further on than the one that stays
	f.bring(FeedMark{Epoch: 7, Pull: 1}, "2", "two", Committed)
	f.bring(FeedMark{Epoch: 7, Pull: 1}, "3", "three", Duplicate)
	f.again = true
	f.bring(FeedMark{Epoch: 7, Pull: 1}, "3", "three", Duplicate)
	f.bring(FeedMark{Epoch: 7, Pull: 1}, "3", "three", Committed) // once
	if res := f.bring(FeedMark{Epoch: 5, Pull: 9}, "4", "four", Stale); res.Epoch != 7 {
		t.Errorf("refused by epoch %d, want 7: its owner could not outdo it", res.Epoch)
	}
}

// A feed's owner whose epoch is refused draws a later one, and tells its process.
func TestOutdoAFeed(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	r := New(Config{Name: "r1"})
	r.View(now, []Member{{Name: "r1", State: Ready}})
	r.Open(now, "f", true)
	owned := func() (list []Ownership) {
		for range 10 {
			for _, d := range r.Take().Decisions {
				if c, ok := d.(Ownership); ok && c.Topic == "f" {
					list = append(list, c)
				}
			}
			now = now.Add(100 * time.Millisecond)
			r.Tick(now)
		}
		return list
	}
	first := owned()
	if len(first) != 1 || !first[0].Owner {
		t.Fatalf("owned as %+v", first)
	}
	seen := first[0].Epoch + 5<<nonceBits
	r.renewOwnership("f", first[0].Epoch) // its own: nothing to do
	r.renewOwnership("f", seen)
	r.renewOwnership("f", seen)
	r.flush()
	again := owned()
	if len(again) != 2 || again[0].Owner || !again[1].Owner || again[1].Epoch <= seen {
		t.Errorf("owned as %+v after epoch %d was seen", again, seen)
	}
}
