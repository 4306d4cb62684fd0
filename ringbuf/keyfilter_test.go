package ringbuf

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"
)

func setKey(r *Ring, key string) { r.Append(Entry{Body: []byte("key: " + key + "\ndata: x\n")}) }

// replica returns the ring of a relay that copies r's log, and has the events up to common already.
func replica(r *Ring, common Cursor) *Ring {
	other := New(r.Limits(), r.Before(r.Oldest()), r.Lineage()...)
	for c := r.Oldest(); ; {
		if c == common {
			other.Restore(r.Checkpoint(c))
		}
		e, _, ok := r.Step(&c)
		if !ok {
			return other
		}
		other.Append(Entry{Body: e.Body})
	}
}

// Filtered and compacted reads agree with a plain list of all events, also at replicas.
func TestKeysModel(t *testing.T) {
	keys := []string{"a", "ab", "abc", "b", "b/1", "b/2", "c"}
	rapid.Check(t, func(t *rapid.T) {
		limits := Limits{Events: rapid.SampledFrom([]int{1, 5, 100}).Draw(t, "events"), Keys: rapid.SampledFrom([]int{2, 7}).Draw(t, "keys")}
		exact := rapid.SliceOfN(rapid.SampledFrom(keys), 0, 4).Draw(t, "exact")
		prefixes := rapid.SliceOfN(rapid.SampledFrom([]string{"", "a", "ab", "b/", "z"}), 0, 2).Draw(t, "prefixes")
		wanted := func(key string) bool {
			return key != "" && (slices.Contains(exact, key) || slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(key, p) }))
		}
		r, f := New(limits, Position{Epoch: 1}), NewKeySet(exact, prefixes).Filter()
		precise := limits.Keys == len(keys)
		var selected []uint64
		values := map[string]uint64{}

		// A slow viewer reads the compacted log, one event at a time.
		query, viewed := StateQuery{Bytes: 1}, func(string) bool { return true }
		if rapid.Bool().Draw(t, "filtered viewer") {
			query.Filter, viewed = f, wanted
		}
		var place Cursor
		seen, told := map[string]uint64{}, false

		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				for _, n := range rapid.SliceOfN(rapid.IntRange(0, 30), 1, 40).Draw(t, "kinds") {
					key, seq := keys[n%len(keys)], r.Head().Seq+1
					switch {
					case n < 21:
						setKey(r, key)
						values[key] = seq
					case n < 28:
						r.Append(Entry{Body: []byte("key: " + key + "\nremove: true\ndata:\n")})
						delete(values, key)
					case n == 28:
						r.Append(Entry{Body: []byte("event: freshet.gap\ndata:\n")})
					default:
						r.Append(Entry{Body: []byte("data:\n")})
					}
					if n == 28 || n < 28 && wanted(key) {
						selected = append(selected, seq)
					}
				}
			},
			"replicate": func(*rapid.T) { r = replica(r, r.Oldest()) },
			"disturb": func(t *rapid.T) {
				switch rapid.IntRange(0, 9).Draw(t, "how") {
				case 4:
					r, precise = replica(r, r.Last(2)), false
				case 5:
					r.DropState(r.OldestKeys(1))
					precise = false
				case 6:
					r.EvictTo(r.Head().Seq)
				}
			},
			"view": func(t *rapid.T) {
				query.UpTo = r.Latest()
				for range rapid.IntRange(1, 9).Draw(t, "pages") {
					events, _, lost := r.Changes(&place, query)
					told = told || lost
					for _, e := range events {
						if key, remove := KeyOf(e.Body); remove {
							delete(seen, string(key))
						} else {
							seen[string(key)] = e.At.Seq
						}
					}
				}
				want := maps.Clone(values)
				maps.DeleteFunc(want, func(key string, _ uint64) bool { return !viewed(key) })
				if told && precise || place == r.Latest() && !told && !maps.Equal(seen, want) {
					t.Fatalf("the viewer has %v, want %v; lost = %v", seen, want, told)
				}
			},
			"": func(t *rapid.T) {
				if r.Keys() != len(values) && !r.Partial() || r.Partial() && precise {
					t.Fatalf("%d of %d keys; partial = %v", r.Keys(), len(values), r.Partial())
				}
				c := CursorAfter(r.Head().Seq - rapid.Uint64Range(0, r.Head().Seq).Draw(t, "back"))
				want := slices.DeleteFunc(slices.Clone(selected), func(seq uint64) bool { return seq <= c.Seq() })
				missed := len(want) > 0 && want[0] <= r.Oldest().Seq()
				var got []uint64
				for room := make([]Event, 0, rapid.IntRange(1, 70).Draw(t, "room")); c != r.Latest(); {
					events, lost := r.Select(f, &c, r.Latest(), room)
					if lost != missed && (missed || precise) {
						t.Fatalf("lost = %v at %d, want %v", lost, c.Seq(), missed)
					} else if lost {
						return
					}
					for _, e := range events {
						got = append(got, e.At.Seq)
					}
				}
				if !slices.Equal(got, want) {
					t.Fatalf("selected %v, want %v", got, want)
				}
			},
		})
	})
}

// An evicted gap is no lost key, also at a replica that had no key yet.
func TestReplicaTellsGapsFromKeys(t *testing.T) {
	r := New(Limits{Events: 1, Keys: 2}, Position{Epoch: 1})
	r.Append(Entry{Body: []byte("event: freshet.gap\ndata:\n")})
	setKey(r, "a")
	r = replica(r, r.Oldest())
	if events, _, lost := r.Changes(new(Cursor), StateQuery{Bytes: 1, UpTo: r.Latest()}); lost || len(events) != 1 {
		t.Errorf("%d events; lost = %v", len(events), lost)
	}
}

func keyedRing(keys, events int) *Ring {
	r := New(Limits{Events: events, Keys: keys}, Position{Epoch: 1})
	for i := range keys {
		setKey(r, fmt.Sprintf("%06d", i))
	}
	return r
}

func TestPrefixesOfALargeState(t *testing.T) {
	r := keyedRing(12_000, 12_000)
	for prefix, want := range map[string]int{"": 12_000, "00": 10_000, "0113": 100, "1": 0} {
		f, room := NewKeySet(nil, []string{prefix}).Filter(), make([]Event, 0, 12_001)
		state, _, _ := r.Changes(new(Cursor), StateQuery{Filter: f, UpTo: r.Latest(), Bytes: math.MaxInt})
		var log []Event
		allocs := testing.AllocsPerRun(1, func() { log, _ = r.Select(f, new(Cursor), r.Latest(), room) })
		if len(state) != want || len(log) != want || allocs > 0 {
			t.Errorf("%q: %d values and %d events in %v allocations, want %d in none", prefix, len(state), len(log), allocs, want)
		}
	}
}

func TestFilteredReadsDuringAppends(t *testing.T) {
	const total = 20_000
	r := New(Limits{Events: 20, Keys: 40}, Position{Epoch: 1})
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		for seq := 1; seq <= total; seq++ {
			if setKey(r, fmt.Sprint(seq%50)); seq%1000 == 0 {
				r.Restore(r.Checkpoint(r.Latest()))
			}
		}
	})
	f := NewKeySet([]string{"7"}, []string{"2"}).Filter()
	for c := r.Oldest(); c.Seq() < total; {
		events, lost := r.Select(f, &c, r.Latest(), make([]Event, 0, 4))
		if lost {
			events, _, _ = r.Changes(&c, StateQuery{Filter: f, UpTo: r.Latest(), Bytes: 100})
		}
		for _, e := range events {
			if key, _ := KeyOf(e.Body); string(key) != fmt.Sprint(e.At.Seq%50) || !f.Set().Has(key) {
				t.Fatalf("event %d has the key %s", e.At.Seq, key)
			}
		}
	}
}

// BenchmarkWatchlist reads 50 keys. Its cost should not depend on the size of the topic.
func BenchmarkWatchlist(b *testing.B) {
	for _, keys := range []int{1000, 100_000} {
		r := keyedRing(keys, 4096)
		var list []string
		for i := range 50 {
			list = append(list, fmt.Sprintf("%06d", i*keys/50))
		}
		set := NewKeySet(list, nil)
		b.Run(fmt.Sprint("join/keys=", keys), func(b *testing.B) {
			for b.Loop() {
				r.Changes(new(Cursor), StateQuery{Filter: set.Filter(), UpTo: r.Latest(), Bytes: math.MaxInt})
			}
		})
		b.Run(fmt.Sprint("next/keys=", keys), func(b *testing.B) {
			f, room := set.Filter(), make([]Event, 0, 8)
			for b.Loop() {
				c := r.Last(keys / 50)
				r.Select(f, &c, r.Latest(), room)
			}
		})
	}
}
