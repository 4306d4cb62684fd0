package topic

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/sse"
)

// churn gives the keys a and b so many values each, of which the last is "last".
func churn(t *testing.T, s *testSet, topic string, times int) {
	t.Helper()
	for i := range times {
		value := fmt.Sprint(i)
		if i == times-1 {
			value = "last"
		}
		setKey(t, s, topic, "a", value)
		setKey(t, s, topic, "b", value)
	}
}

func catchUpAfter(id string) Request {
	from := After(id)
	from.Stateful = true
	return Request{Parts: []Part{{Topic: "q", From: from}}, CatchUp: true}
}

func saysCatchUp(v *pulseViewer) bool { return bytes.Contains(v.text(), []byte(`"catch_up":true`)) }

func TestCatchUpSendsTheStateInPlaceOfALongReplay(t *testing.T) {
	for name, kept := range map[string]int{"retained": 4096, "evicted": 100} {
		t.Run(name, func(t *testing.T) {
			eachKindOfStream(t, func(t *testing.T, kind Request) {
				if kind.Every > 0 {
					return
				}
				s, _ := newPulsingSet(t, keepEvents(kept))
				id := setKey(t, s, "q", "a", "first")
				churn(t, s, "q", 200)
				req := catchUpAfter(id)
				req.Gzip, req.Keys, req.Deltas = kind.Gzip, kind.Keys, kind.Deltas
				v := view(t, s, req)
				v.expect(0, "open, state, a=last, b=last, pulse 0s")
				if open := decode(v.text())[0]; open.ID != id || !saysCatchUp(v) {
					t.Errorf("want an opening with the id %s and a state with catch_up, got %s", id, v.text())
				}
				setKey(t, s, "q", "a", "next")
				v.expect(0, "a=next")
			})
		})
	}
}

func TestCatchUpAfterAnEvictionNeedsNoLongReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t, keepEvents(180))
		id := setKey(t, s, "q", "0", "first")
		for i := range 900 {
			setKey(t, s, "q", fmt.Sprint(i%90), "1")
		}
		v := view(t, s, catchUpAfter(id))
		v.read()
		if values := bytes.Count(v.text(), []byte("=1\n")); values != 90 || !saysCatchUp(v) {
			t.Errorf("want only the 90 values, with catch_up; got %d in %.300s", values, v.text())
		}
	})
}

func TestCatchUpLeavesTheReplayExact(t *testing.T) {
	for name, c := range map[string]struct {
		miss   func(*testing.T, *testSet)
		change func(*Request)
		events int
	}{
		"unasked":     {func(t *testing.T, s *testSet) { churn(t, s, "q", 200) }, func(r *Request) { r.CatchUp = false }, 400},
		"few events":  {func(t *testing.T, s *testSet) { churn(t, s, "q", 5) }, nil, 10},
		"without key": {func(t *testing.T, s *testSet) { publishNumbers(t, s, "q", 1, 400) }, nil, 400},
		"large state": {func(t *testing.T, s *testSet) {
			for i := range 180 {
				setKey(t, s, "q", fmt.Sprint(i%90), "1")
			}
		}, nil, 180},
		"few events of the filter": {func(t *testing.T, s *testSet) {
			churn(t, s, "q", 200)
			setKey(t, s, "q", "c", "1")
			setKey(t, s, "q", "c", "2")
		}, func(r *Request) { r.Keys = keySet("c") }, 2},
		"outdated state": {func(t *testing.T, s *testSet) {
			setKey(t, s, "q", "c", "1")
			mustPublish(t, s, "q", s.OriginGap("q", "", ""))
			churn(t, s, "q", 200)
		}, nil, 401},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, _ := newPulsingSet(t)
				req := catchUpAfter(mustPublish(t, s, "q", sse.Event{Data: []byte("first")}))
				c.miss(t, s)
				if c.change != nil {
					c.change(&req)
				}
				v := view(t, s, req)
				v.read()
				events := 0
				for _, e := range decode(v.text()) {
					if e.Type == sse.TypeState {
						t.Error("got the state")
					} else if !e.Control() {
						events++
					}
				}
				if events != c.events {
					t.Errorf("got %d events, want %d", events, c.events)
				}
			})
		})
	}
}

func TestCatchUpWeighsOnlyTheKeysOfAFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t)
		req := catchUpAfter(setKey(t, s, "q", "large", strings.Repeat("x", 100_000)))
		churn(t, s, "q", 200)
		req.Keys = keySet("a")
		view(t, s, req).expect(0, "open, state, a=last, pulse 0s")
	})
}

func TestCatchUpAfterAnUnknownIDHasItsGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t)
		churn(t, s, "q", 200)
		view(t, s, catchUpAfter("nonsense")).expect(0, "open, gap, state, a=last, b=last, pulse 0s")
	})
}

func TestCatchUpContinuesAfterACutAtAnyBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t)
		id := setKey(t, s, "q", "a", "first")
		churn(t, s, "q", 200)
		v := view(t, s, catchUpAfter(id))
		v.read()
		for _, e := range decode(v.text())[:3] { // all but the last value
			again := view(t, s, catchUpAfter(e.ID))
			again.expect(0, "open, state, a=last, b=last, pulse 0s")
			if !saysCatchUp(again) {
				t.Errorf("after the id %s the client must drop its values", e.ID)
			}
		}
	})
}

func TestCatchUpIsDecidedForEachTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t)
		calm := Start{After: setKey(t, s, "calm", "c", "1"), Stateful: true}
		req := catchUpAfter(setKey(t, s, "q", "a", "first"))
		req.Parts = append(req.Parts, Part{Topic: "calm", From: calm})
		churn(t, s, "q", 200)
		setKey(t, s, "calm", "c", "2")
		setKey(t, s, "calm", "c", "3")
		view(t, s, req).expect(0, "open, state, a=last, b=last, c=2, c=3, pulse 0s")
	})
}

// setPrices gives the keys from..99 a value that compresses well.
func setPrices(t *testing.T, s *testSet, from, price int) (id string) {
	for i := from; i < 100; i++ {
		id = setKey(t, s, "q", fmt.Sprint("k", i), fmt.Sprintf(`{"bid":%d,"ask":%[1]d,"currency":"USD","venue":"somewhere"}`, price))
	}
	return id
}

func TestCatchUpHasACompressedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t)
		req := catchUpAfter(setPrices(t, s, 0, 0))
		for price := range 6 {
			setPrices(t, s, 0, price)
		}
		req.Gzip = true
		v := view(t, s, req)
		v.read()
		if text := v.text(); bytes.Count(text, []byte("bid")) != 100 || len(v.wire) > len(text)/4 || !saysCatchUp(v) {
			t.Errorf("%d bytes for the text\n%s", len(v.wire), text)
		}
	})
}

func TestTheStateAtTheEndOfPartialIsCompressed(t *testing.T) {
	for name, every := range map[string]time.Duration{"plain": 0, "paced": 100 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, _ := newPulsingSet(t)
				setPrices(t, s, 0, 1)
				mustPublish(t, s, "q", s.OriginGap("q", "", ""))
				id := setPrices(t, s, 1, 2)
				var viewers []*pulseViewer
				for range 3 {
					parts := []Part{{Topic: "q", From: Start{After: id, Stateful: true}}}
					v := view(t, s, Request{Parts: parts, Partial: []string{"q"}, Gzip: true, Every: every})
					v.expect(0, "open, pulse 0s partial=q")
					viewers = append(viewers, v)
				}
				setKey(t, s, "q", "k0", "2")
				for _, v := range viewers {
					before := len(v.wire)
					for range 10 {
						time.Sleep(50 * time.Millisecond)
						v.read()
					}
					got := strings.Join(v.news(), ", ")
					if strings.Count(got, `"bid":2`) != 99 || !strings.HasSuffix(got, "k0=2, pulse 0s") {
						t.Fatalf("got %s", got)
					}
					if size := len(v.wire) - before; size > len(got)/4 {
						t.Errorf("%d bytes for values of %d", size, len(got))
					}
				}
				setKey(t, s, "q", "k0", "3")
				if err := s.node.End(t.Context(), "q"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				for _, v := range viewers {
					v.expect(0, "k0=3, end") // checks the trailer
				}
			})
		})
	}
}

// The relay has restarted without its log, so only the archive and the client have the quiet key.
func TestCatchUpLeavesATopicWithAnArchiveToItsReplay(t *testing.T) {
	for name, seen := range map[string]int{"from before the restart": 1, "from after it": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				archive := &testArchive{most: 1000}
				s, _ := newPulsingSet(t)
				s.config.Archive = archive
				for n := 1; n <= 200; n++ {
					e := sse.Event{ID: fmt.Sprint("x", n), Key: "quiet", Data: []byte("1")}
					if n > 2 {
						e.Key = "busy"
						mustPublish(t, s, "q", e)
					}
					archive.events = append(archive.events, e)
				}
				v := view(t, s, catchUpAfter(fmt.Sprint("x", seen)))
				v.read()
				events := bytes.Count(v.text(), []byte("\nkey: "))
				if events != 200-seen || bytes.Contains(v.text(), []byte(sse.TypeState)) {
					t.Errorf("want %d events and no state, got %d in %.300s", 200-seen, events, v.text())
				}
			})
		})
	}
}

// The state stands for events that the client has not seen, so the client is not at the end yet.
func TestCatchUpOfAnEndedTopicSendsTheState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t, keepEvents(4096))
		req := catchUpAfter(setKey(t, s, "q", "a", "first"))
		req.Parts[0].From.SeenEnd = true // an earlier end, after which the topic went on
		churn(t, s, "q", 200)
		if err := s.node.End(t.Context(), "q"); err != nil {
			t.Fatal(err)
		}
		v := view(t, s, req)
		v.read()
		if !saysCatchUp(v) || !bytes.Contains(v.text(), []byte("b=last")) {
			t.Errorf("want the last values with catch_up, got %.300s", v.text())
		}
	})
}
