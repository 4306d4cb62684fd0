package topic

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/cluster"
	"freshet/origin/sse"
	"freshet/relay/clients"
	"freshet/relay/push"
	"freshet/ringbuf"
)

// openStream subscribes to the topic t until the test ends.
func openStream(t tester, s *testSet, req Request, from Start) *Stream {
	t.Helper()
	sub, refusal := subscribe(s, req, from, "", "t")
	if refusal != nil {
		t.Fatal(refusal.Err)
	}
	stream := sub.Stream(nil, sseEncoder{})
	t.Cleanup(func() { stream.Close(nil) })
	return stream
}

// wantNext pulls the data of events and the types of control events, and returns the last id.
func wantNext(t *testing.T, s push.Body, want string) (lastID string) {
	t.Helper()
	text, _ := pull(s, 1000)
	var got []string
	for _, e := range decode(text) {
		if lastID = e.ID; e.Control() {
			e.Data = []byte(strings.TrimPrefix(e.Type, sse.ReservedPrefix))
		}
		got = append(got, string(e.Data))
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("got %q, want %q\n%s", got, want, text)
	}
	return lastID
}

func FuzzParseKeys(f *testing.F) {
	f.Add(`a,b*\`, `fx/`)
	f.Add(`*`, `,`)
	escape := strings.NewReplacer(`\`, `\\`, `,`, `\,`, `*`, `\*`).Replace
	f.Fuzz(func(t *testing.T, key, prefix string) {
		if keys, err := ParseKeys([]string{key, prefix}); err == nil && keys.Len() > MaxKeys {
			t.Fatalf("%d keys", keys.Len())
		}
		keys := keysOf(t, escape(key)+","+escape(prefix)+"*")
		for _, k := range []string{key, prefix, key + "x", prefix + "x"} {
			if want := k != "" && (k == key || strings.HasPrefix(k, prefix)); keys.Has([]byte(k)) != want {
				t.Errorf("has %q: %v", k, !want)
			}
		}
	})
}

func TestQuietKeysGetNoGap(t *testing.T) {
	r := newTestSet(t, Config{}, keepKeys(10, 2))
	req := Request{Keys: keysOf(t, "a")}
	s := openStream(t, r, req, Start{})
	mustPublish(t, r, "t", sse.Event{Key: "a", ID: "own", Data: []byte("a1")})
	wantNext(t, s, "open a1")
	position := r.kept("t").ring().Head().String()
	if got := string(s.Heartbeat(100)) + string(s.Heartbeat(100)); got != ":\nid: "+position+"\n\n:\n" {
		t.Errorf("the heartbeats are %q", got)
	}
	publishKeys(t, r, slices.Repeat([]string{"b1"}, 200)...)
	wantNext(t, openStream(t, r, req, After("own")), "open")
	publishKeys(t, r, "a2", "b2")
	wantNext(t, s, "a2")
	wantNext(t, openStream(t, r, req, After(position)), "open a2")
	wantNext(t, openStream(t, r, req, Start{From: FromLast, Last: 1}), "open a2")
	wantNext(t, openStream(t, r, Request{Keys: keysOf(t, "z")}, Start{From: FromStart}), "open")

	publishKeys(t, r, "a3", "b3", "b4")
	wantNext(t, s, "gap state a3")
	wantNext(t, openStream(t, r, req, After(position)), "open gap state a3")
}

func TestAddedKeysGetTheirValues(t *testing.T) {
	r := newTestSet(t, Config{}, keepKeys(10, 3))
	s := openStream(t, r, Request{Keys: keysOf(t, "a,d")}, Start{})
	publishKeys(t, r, "a1", "d1")
	id := wantNext(t, s, "open a1 d1")
	publishKeys(t, r, "b1", "b2", "c1", "c2", "b3", "a2")
	wantNext(t, openStream(t, r, Request{Keys: keysOf(t, "a,b,d"), Added: keysOf(t, "b")}, After(id)), "open b3 keys a2")
	for _, step := range []struct {
		keys *ringbuf.KeySet
		want string
	}{{keysOf(t, "a,b,d"), "b3 keys a2"}, {nil, "c2 keys"}, {keysOf(t, "c"), "keys"}} {
		if err := s.SetKeys(step.keys); err != nil {
			t.Fatal(err)
		}
		wantNext(t, s, step.want)
	}
	publishKeys(t, r, "a3", "c3")
	wantNext(t, s, "c3")
}

func symbols(n, of int) string {
	var list []string
	for i := range n {
		list = append(list, fmt.Sprint("S", i*of/n))
	}
	return strings.Join(list, ",")
}

func TestFiltersCountTowardsTheShare(t *testing.T) {
	r := newTestSet(t, Config{})
	req := Request{Keys: keysOf(t, symbols(50, 5000)), Client: netip.MustParseAddr("192.0.2.1"), Filters: clients.NewQuota(20, .1)}
	t.Cleanup(func() {
		if n := req.Filters.Taken(); n != 0 {
			t.Errorf("%d units are left", n)
		}
	})
	s := openStream(t, r, req, Start{})
	if err := s.SetKeys(keysOf(t, symbols(500, 5000))); !errors.Is(err, ErrFilters) {
		t.Errorf("a larger filter: %v", err)
	}
	openStream(t, r, req, Start{})
	if _, refusal := subscribe(r, req, Start{}, "", "t"); refusal == nil || !errors.Is(refusal.Err, clients.ErrShare) {
		t.Errorf("a third filter: %v", refusal)
	}
}

// BenchmarkWatchlistJoin subscribes to the state of 50 keys. A topic of 100,000 keys must cost at
// most twice as much as one of 1,000.
func BenchmarkWatchlistJoin(b *testing.B) {
	var joins [2]func() time.Duration
	for i, keys := range []int{1000, 100_000} {
		r := newTestSet(b, Config{}, keepKeys(keys, 4096), func(n *cluster.Node) { n.Limits.Bytes = 64 << 20 })
		for k := range keys {
			mustPublish(b, r, "t", sse.Event{Key: fmt.Sprint("S", k), Data: []byte(`{"price":231.4}`)})
		}
		openStream(b, r, Request{}, Start{}) // keeps the log open
		list := symbols(50, keys)
		joins[i] = func() time.Duration {
			began := time.Now()
			sub, _ := subscribe(r, Request{Keys: keysOf(b, list)}, Start{From: FromState}, "", "t")
			s := sub.SSE(nil, SSEOptions{})
			pull(s, 16<<10)
			s.Close(nil)
			return time.Since(began)
		}
	}
	var small, large time.Duration
	for b.Loop() {
		small, large = small+joins[0](), large+joins[1]()
	}
	b.ReportMetric(float64(large)/float64(small), "x-1000-keys")
}
