package mirror

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin"
	"freshet/relay"
	"freshet/relay/access"
	"freshet/relay/internal/replication"
	"freshet/ringbuf"
)

// Whenever a mirror joins, and whatever it misses, it responds with the bytes of the original.
func TestSameResponses(t *testing.T) {
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			o := newOrigin(t, smallLimits)
			first := newMirror(t, "", []*site{o})
			second := newMirror(t, "", []*site{first})
			for round, n := 0, 0; round < 6; round++ {
				outage := random.IntN(2) == 0
				if outage {
					o.cut()
					synctest.Wait()
				}
				for range 1 + random.IntN(40) {
					n++
					query := []string{"", "key=k%d", "key=k%d", "key=k%d&remove=true"}[random.IntN(4)]
					query = strings.Replace(query, "%d", fmt.Sprint(random.IntN(30)), 1)
					if seed%2 == 0 {
						query += fmt.Sprint("&id=e", n)
					}
					o.change("POST", "a:ü?"+query, fmt.Sprint(n))
					time.Sleep(50 * time.Millisecond)
				}
				if outage {
					o.restore()
				}
				time.Sleep(3 * time.Second)
				ring := o.relay.Topics().CompleteLog("a:ü")
				queries := []string{"from=state", "from=oldest", "from=start", "from=-3", "from=-3500ms", "from=state&keys=k1*", "last_event_id=junk"}
				for range 10 {
					at := ring.Before(ringbuf.CursorAfter(random.Uint64N(uint64(n + 1))))
					queries = append(queries, "last_event_id="+ring.ID(at), fmt.Sprintf("last_event_id=%v&keys=k%d", at, random.IntN(30)))
				}
				for _, query := range queries {
					want := o.expect("a:ü?"+query, "", 200)
					for _, m := range []*site{second, first} {
						if got := m.expect("a:ü?"+query, "", 200); got != want {
							t.Fatalf("seed %d, round %d, %s:\n got %s\nwant %s", seed, round, query, got, want)
						}
					}
				}
			}
		})
	}
}

func TestOnePullWhileWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, smallLimits)
		m := newMirror(t, "", []*site{o})
		viewers := []func() string{m.watch("t", ""), m.watch("t?keys=a", ""), m.watch("t?every=1s", "")}
		o.change("POST", "t?key=a", "one")
		time.Sleep(time.Minute)
		for _, take := range viewers {
			text := take()
			if expectParts(t, text, "data: one"); strings.Count(text, "freshet.") != 1 {
				t.Errorf("unexpected control events: %s", text)
			}
		}
		if n := o.relay.SubscribersOf("t"); n != 1 {
			t.Errorf("%d upstream streams", n)
		}
		m.cut()
		time.Sleep(32 * time.Second)
		if n := o.relay.SubscribersOf("t") + m.relay.Topics().Len() + m.mirror.Usage().Bytes + m.mirror.pulls.Taken(); n != 0 {
			t.Errorf("the topic was not released: %d", n)
		}
	})
}

func TestOutageOfAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, smallLimits)
		first := newMirror(t, "", []*site{o})
		second := newMirror(t, "", []*site{first})
		o.change("POST", "t?key=score&id=goal", "1:0")
		second.expect("t?from=state", "", 200, "1:0")
		o.cut()
		time.Sleep(time.Minute)
		for _, m := range []*site{first, second} {
			m.expect("t?from=state", "", 200, "1:0", `"down"`)
			if text := m.expect("t?last_event_id=goal", "", 200); strings.Contains(text, "gap") {
				t.Error(text)
			}
			m.expect("unknown?", "", 503)
		}
		take := second.watch("t?from=state", "")
		expectParts(t, take(), `"down"`, "1:0")
		o.change("POST", "t?key=score", "2:0")
		o.restore()
		time.Sleep(3 * time.Second)
		expectParts(t, take(), `"up"`, "2:0")
	})
}

// A merge that adds no event can still make ids ambiguous: both sides had them.
func TestOutageAfterMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, smallLimits)
		first := newMirror(t, "", []*site{o})
		second := newMirror(t, "", []*site{first})
		o.change("POST", "t?key=score&id=goal", "1:0")
		o.change("POST", "t?key=cards&id=both", "red")
		second.expect("t?from=state", "", 200, "1:0")
		synctest.Wait()
		o.relay.Topics().LogMergedUpTo("t", 2)
		synctest.Wait()
		expectNoGap := func(m *site, id string) {
			t.Helper()
			if text := m.expect("t?last_event_id="+id, "", 200); strings.Contains(text, "gap") {
				t.Error(text)
			}
		}
		expectNoGap(second, "both")
		o.cut()
		time.Sleep(time.Minute)
		for _, m := range []*site{first, second} {
			expectParts(t, m.watch("t?last_event_id=both", "")(), "freshet.gap", "freshet.state", "1:0", "red")
			expectNoGap(m, o.relay.Topics().CompleteLog("t").Head().String())
		}
	})
}

// An upstream that is cut off from the cluster is left, and its older log is not copied.
func TestFailoverAvoidsStaleUpstream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, smallLimits)
		path := &site{t: t, handler: o.handler}
		path.restore()
		stale := newMirror(t, "", []*site{path})
		o.cut()
		m := newMirror(t, "", []*site{stale, o})
		o.change("POST", "t?key=score", "1:0")
		take := m.watch("t?from=state", "")
		synctest.Wait()
		path.cut()
		synctest.Wait()
		o.restore()
		o.change("POST", "t?key=score", "2:0")
		time.Sleep(15 * time.Second)
		expectParts(t, take(), "1:0", `"down"`, `"up"`, "2:0")
		o.cut()
		time.Sleep(time.Minute)
		m.expect("t?from=state", "", 200, "2:0", `"down"`)
	})
}

func TestUpstreamLostTheTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, after := newOrigin(t, smallLimits), newOrigin(t, smallLimits)
		after.cut()
		m := newMirror(t, "", []*site{before, after})
		before.change("POST", "t?key=a", "old")
		take := m.watch("t", "")
		before.cut()
		after.restore()
		time.Sleep(5 * time.Second)
		after.change("POST", "t?key=b", "new")
		expectParts(t, take(), "freshet.gap", "new")
		m.expect("t?from=state", "", 200, after.expect("t?from=state", "", 200))
	})
}

func TestEndAndErasure(t *testing.T) {
	for _, missed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			o := newOrigin(t, smallLimits)
			m := newMirror(t, "", []*site{newMirror(t, "", []*site{o})})
			take := m.watch("t", "")
			o.change("POST", "t?key=a&end=true", "last")
			expectParts(t, take(), "last", "freshet.end", streamOver)
			time.Sleep(time.Second)
			if status, _ := newMirror(t, "", []*site{m}).do("GET", "t", "", ""); status != 204 {
				t.Errorf("an ended topic at a new mirror: %d", status)
			}
			m.expect("t?from=oldest", "", 200, "last", "ended")
			if missed {
				o.cut()
				synctest.Wait()
			}
			if o.change("DELETE", "t?forget=true", ""); missed {
				o.restore()
				time.Sleep(time.Second)
			}
			for range 2 {
				if m.expect("t?from=oldest", "", 410); m.mirror.Usage().Bytes > 0 {
					t.Error("erased events are in memory")
				}
				time.Sleep(time.Minute)
			}
		})
	}
}

func TestAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const secret = "thirty-two-bytes-that-nobody-knows"
		private := func(c *relay.Config) { c.Access.Secret, c.Access.Public = secret, []string{"open"} }
		token := func(subject string) string {
			text, _ := origin.Token{Read: []string{"account/*"}, Subject: subject, Expires: time.Now().Add(time.Hour)}.Sign(secret)
			return text
		}
		ada, bob, own := token("ada"), token("bob"), token("mirror")
		o := newOrigin(t, smallLimits, private)
		revoke := func(subject string) {
			if err := o.relay.Revoke(access.Revocation{Subject: subject, Until: time.Now().Add(time.Hour)}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		o.change("POST", "account/1", "balance")
		newMirror(t, own, []*site{o}).expect("account/1?from=oldest", "", 401)
		newMirror(t, own, []*site{o}, private, func(c *relay.Config) { c.Access.Public = []string{"*"} }).expect("account/1?", "", 401)

		first := newMirror(t, own, []*site{o}, private)
		second := newMirror(t, token("second"), []*site{first}, private)
		take := second.watch("account/1?from=oldest", ada)
		second.expect("account/1?", "", 401)
		expectParts(t, take(), "balance")
		revoke("ada")
		expectParts(t, take(), streamOver)
		second.expect("account/1?", ada, 403)
		newMirror(t, own, []*site{o}, private).expect("account/1?", ada, 403)
		if len(newMirror(t, "", []*site{o}, private).relay.Revocations()) > 0 {
			t.Error("a mirror without a token got revocations")
		}

		// The upstream in use does not learn of a revocation, but another does.
		path := &site{t: t, handler: o.handler}
		path.restore()
		path.cut()
		misled := newMirror(t, own, []*site{newOrigin(t, smallLimits, private), path}, private)
		path.restore()
		time.Sleep(2 * tokenRetry)
		misled.expect("account/1?", ada, 403)

		revoke("mirror")
		first.expect("account/1?", bob, 503)
		second.expect("account/1?", bob, 503)
		first.expect("open?", "", 200)
		first.mirror.SetToken(token("successor"))
		time.Sleep(2 * tokenRetry)
		second.expect("account/1?from=oldest", bob, 200, "balance")

		for _, method := range []string{"POST", "DELETE"} {
			status, text := first.do(method, "open", "publisher", "")
			expectParts(t, fmt.Sprint(status, text), "403", "read-only mirror")
		}
	})
}

// The log is evicted many times over while its state is copied.
func TestCopyOfBusyTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, ringbuf.Limits{Events: 10, Bytes: 8 << 20, Keys: 1000})
		publish := func(n int) {
			o.change("POST", fmt.Sprintf("t?key=k%d&remove=%t", n*7%900, n%11 == 0), fmt.Sprintf("%0800d", n))
		}
		for n := range 900 {
			publish(n)
		}
		o.delay = 50 * time.Millisecond
		m := newMirror(t, "", []*site{o})
		go m.do("GET", "t?format=json", "", "")
		for n := range 400 {
			publish(900 + n)
			time.Sleep(10 * time.Millisecond)
		}
		if m.relay.Topics().CompleteLog("t") == nil {
			t.Fatal("the copy did not complete")
		}
		time.Sleep(time.Second)
		state := func(s *site) (wire []byte) {
			ring := s.relay.Topics().CompleteLog("t")
			events, _ := ring.State(new(ringbuf.StateCursor), ring.Latest(), 8<<20)
			for _, e := range events {
				wire = append(wire, e.Wire...)
			}
			return wire
		}
		if !bytes.Equal(state(m), state(o)) {
			t.Error("the states differ")
		}
	})
}

func TestPartialState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, smallLimits)
		early := newMirror(t, "", []*site{o})
		early.watch("t", "")
		for n := range smallLimits.Keys + 1 {
			o.change("POST", fmt.Sprint("t?key=", n), "x")
		}
		want := o.expect("t?from=state", "", 200, `"partial"`)
		early.expect("t?from=state", "", 200, want)
		newMirror(t, "", []*site{o}).expect("t?from=state", "", 200, want)
	})
}

func TestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		o := newOrigin(t, smallLimits)
		m := newMirror(t, "", []*site{o}, func(c *relay.Config) { c.Limits.Memory = limit })
		for i := range testPulls {
			take := m.watch(fmt.Sprint(i), "")
			o.change("POST", fmt.Sprint(i, "?key=score"), "1:0")
			for range 20 {
				if o.change("POST", fmt.Sprint(i), strings.Repeat("x", 30<<10)); m.mirror.Usage().Bytes > limit {
					t.Fatalf("%+v", m.mirror.Usage())
				}
			}
			if strings.Contains(take(), "freshet.gap") {
				t.Error("eviction caused a gap for a live viewer")
			}
		}
		m.expect("0?from=state", "", 200, "1:0")
		m.expect("another?", "", 503, "mirror.max_pulls")
		for _, target := range []string{"0?format=mirror.v2", "0?format=mirror.v1&keys=a", "freshet/audience?format=mirror.v1", "freshet/mirror"} {
			if status, text := o.do("GET", target, "", ""); status != 400 {
				t.Errorf("%s: %d %s", target, status, text)
			}
		}
	})
}

func TestRouteFromInsideLostBranch(t *testing.T) {
	log := func(epoch uint64, events string) *ringbuf.Ring {
		ring := ringbuf.New(ringbuf.Limits{}, ringbuf.Position{Epoch: 1})
		for _, data := range events {
			ring.Append(ringbuf.Entry{Body: fmt.Appendf(nil, "data: %c\n", data)})
			ring.Begin(epoch)
		}
		return ring
	}
	old, merged := log(2, "axyx"), log(3, "abxcyx")
	route := newLostBranch(old, merged, ringbuf.Route{After: 1, Skip: []uint64{3, 5, 6}, Lost: old.Head()}).router(merged)
	for seq, skip := range map[uint64][]uint64{1: nil, 2: {3}, 3: {3, 5}, 4: {3, 5, 6}} {
		got := route(ringbuf.Place{At: old.Before(ringbuf.CursorAfter(seq))})
		if got.Found != ringbuf.Known || got.After != 1 || !reflect.DeepEqual(got.Skip, skip) {
			t.Errorf("after %d: %+v", seq, got)
		}
	}
}

// Whatever an upstream sends, the result is an error or a log that can be read to its head.
func FuzzCopy(f *testing.F) {
	var frames []byte
	for _, seq := range []uint64{1, 4, 5} {
		e := ringbuf.NewEvent(ringbuf.Position{Epoch: 7, Seq: seq}, ringbuf.Entry{Body: fmt.Appendf(nil, "key: %d\ndata: x\n", seq)})
		frames = replication.AppendEvent(frames, &e)
	}
	f.Add(append(frames, replication.JSON(replication.KindCheckpoint, replication.Checkpoint{
		Base: ringbuf.Position{Epoch: 7, Seq: 3}, Branches: []ringbuf.Branch{{Epoch: 7, First: 1}},
		Changed: []ringbuf.KeySeq{{Key: "4", Seq: 2}}, Status: replication.Status{Limits: smallLimits},
	})...))
	f.Fuzz(func(t *testing.T, frames []byte) {
		var c topicCopy
		for r := bytes.NewReader(frames); ; {
			if kind, payload, err := replication.Read(r); err != nil || c.apply(kind, payload) != nil {
				break
			}
		}
		if c.ring == nil {
			return
		}
		for at := c.ring.Oldest(); c.ring.Lag(at) > 0; {
			if _, _, ok := c.ring.Step(&at); !ok {
				t.Fatalf("no event after %d", at.Seq())
			}
		}
	})
}
