package agree

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

var smallRing = ringbuf.Rule{Limits: Limits{Events: 8, Keys: 4}}

const evictAll = " . . . . . . . ."

// eitherWay runs a script twice, so that each of two relays is once on the side that loses.
func eitherWay(t *testing.T, name string, script func(s *scenario, x, y string)) {
	for _, order := range []string{"ab", "ba"} {
		t.Run(name+"/"+order, func(t *testing.T) { script(newScenario(t, "ab", smallRing), order[:1], order[1:]) })
	}
}

func TestLaterCommitWins(t *testing.T) {
	for _, c := range []struct{ name, earlier, later, want string }{
		{"value", "k=1", "k=2", "k=2"},
		{"removal", "k=1", "k=", ""},
		{"value after a removal", "k=", "k=2", "k=2"},
		{"other keys", "k=1", "j=2", "j=2 k=1"},
		{"evicted values", "k=1 j=1" + evictAll, "k=2" + evictAll, "j=1 k=2"},
		{"evicted removal", "k=1", "k=" + evictAll, ""},
		{"evicted removal on one side only", ".", "k=" + evictAll, ""},
	} {
		for _, source := range []string{"published", "feed without ids"} {
			eitherWay(t, c.name+"/"+source, func(s *scenario, x, y string) {
				commit := s.publish
				if source != "published" {
					commit = func(at, events string) { s.pull(at, 1, events) }
				}
				commit(x, "k=0")
				s.split(x, y)
				commit(x, c.earlier)
				commit(y, c.later)
				s.split("ab")
				s.wantState(c.want)
			})
		}
	}
}

func TestViewersEndOnTheWinner(t *testing.T) {
	eitherWay(t, "both sides", func(s *scenario, x, y string) {
		s.publish(x, "k=0")
		s.split(x, y)
		s.publish(x, "k=1 j=1")
		s.publish(y, "k=2")
		sawX, sawY := s.head(x), s.head(y)
		s.split("ab")
		s.want("viewer of the earlier value", s.resume(y, sawX), "k=2 k=2")
		s.want("viewer of the later value", s.resume(x, sawY), "k=1 j=1 k=2")
	})
}

// A viewer reads the merged log, and then the lost branch again at a relay that is still cut off.
func TestRereadValuesGetAGap(t *testing.T) {
	l := forked()
	l.append(&Entry{Position: pos(2, 8), Merged: true, Former: []Position{pos(1, 5)}, Original: Original{pos(1, 5), 1}})
	entries(l, 2, 1, nil)
	for left, want := range map[uint64]Found{7: Known, 9: Unknown} {
		if got := l.routeAttached()(Place{At: pos(1, 5), Lost: pos(2, left)}); got.Found != want {
			t.Errorf("left the merged log at %d: %+v", left, got)
		}
	}
}

func TestClockSkewDecidesOnlyBetweenBranches(t *testing.T) {
	eitherWay(t, "20 s ahead", func(s *scenario, x, y string) {
		s.skew[x] = 20 * time.Second
		s.publish(x, "k=0 j=0")
		s.split(x, y)
		s.publish(x, "j=1")
		s.publish(y, "k=1 k=2 j=2")
		s.split("ab")
		s.wantState("j=1 k=2")
	})
}

// The first merge gives k=2 a new commit time. The original one must outlive the ring and a restart.
func TestOriginalCommitSurvives(t *testing.T) {
	for _, order := range []string{"abc", "bca", "cab", "cba"} {
		s := newScenario(t, "abc", smallRing)
		x, y, z := order[:1], order[1:2], order[2:]
		for _, name := range s.names {
			s.publish(name, "k=0")
		}
		s.split(x, y, z)
		s.publish(x, "k=1")
		s.publish(y, "k=2")
		s.publish(z, "k=3")
		s.split(x+y, z)
		s.publish(x, evictAll)
		s.start(x)
		s.start(y)
		s.split(x+y, z)
		s.split("abc")
		s.wantState("k=3")
	}
}

func TestStaleDiskStartsFirst(t *testing.T) {
	eitherWay(t, "restart", func(s *scenario, x, y string) {
		s.publish(x, "k=0 j=0 gone=0")
		s.split(x, y)
		s.publish(y, "k=1 j=1 gone="+evictAll)
		s.start(x)
		s.publish(x, "k=2")
		s.start(y)
		s.split("ab")
		s.wantState("j=1 k=2")
	})
}

func TestForgottenTombstoneMakesTheStatePartial(t *testing.T) {
	eitherWay(t, "five of four", func(s *scenario, x, y string) {
		s.publish(x, "k=0")
		s.split(x, y)
		s.publish(x, "k=1")
		s.publish(y, "k= a= b= c= d="+evictAll)
		s.split("ab")
		s.wantState("PARTIAL k=1")
	})
}

func TestEvictedBranchLeavesAGap(t *testing.T) {
	eitherWay(t, "no keys", func(s *scenario, x, y string) {
		s.publish(x, "first")
		s.split(x, y)
		s.publish(x, "here")
		s.publish(y, "there")
		s.relays[y].Trim(s.now, s.topic, 2)
		saw := s.head(x)
		s.split("ab")
		if got := s.resume(x, saw); !strings.HasPrefix(got, "GAP") {
			s.t.Errorf("a viewer that never gets the evicted event reads %q", got)
		}
	})
}

func TestFeedOrderBeatsCommitTime(t *testing.T) {
	eitherWay(t, "one side lags", func(s *scenario, x, y string) {
		s.pull(x, 1, "k=0#0")
		s.split(x, y)
		s.pull(x, 1, "k=1#1 k=2#2")
		s.pull(y, 1, "k=1#1")
		s.split("ab")
		s.want("log", s.resume(x, "0"), "k=1#1 k=2#2 k=2")
	})
	eitherWay(t, "the same single change", func(s *scenario, x, y string) {
		s.pull(x, 1, "k=0#0")
		s.split(x, y)
		s.pull(x, 1, "k=1#1")
		s.pull(y, 1, "k=1#1")
		s.split("ab")
		s.want("log", s.resume(x, "0"), "k=1#1")
	})
	eitherWay(t, "a replay brings an older event", func(s *scenario, x, y string) {
		s.pull(x, 1, "k=0#0")
		s.split(x, y)
		s.pull(x, 1, "k=2#2")
		s.publish(y, ".")
		s.split("ab")
		s.pull(y, 2, "k=1#1 k=2#2")
		s.wantState("k=2")
	})
}

func TestReplayLeavesAPublishedValue(t *testing.T) {
	eitherWay(t, "published later", func(s *scenario, x, y string) {
		s.pull(x, 1, "k=0#0")
		s.split(x, y)
		s.pull(x, 1, "k=1#2")
		s.publish(y, ".")
		s.split("ab")
		s.pull(y, 2, "other#1")
		s.publish(y, "k=2")
		s.pull(y, 2, "k=1#2")
		// Only a merged event counts as a repeat here. One from the surviving log is committed anew.
		s.wantState(map[Outcome]string{Duplicate: "k=2", Committed: "k=1"}[s.answer.Outcome])
	})
}

func TestMergeAfterASnapshotIsPartial(t *testing.T) {
	eitherWay(t, "both sides", func(s *scenario, x, y string) {
		s.commit(x, Entry{Body: ringbuf.MarkSnapshot([]byte("book"))})
		s.split(x, y)
		s.publish(x, "bid")
		s.publish(y, "ask")
		s.split("ab")
		s.wantState("PARTIAL")
	})
}

func TestMergeOverProtocol1(t *testing.T) {
	eitherWay(t, "optional fields stripped", func(s *scenario, x, y string) {
		s.old = x
		s.publish(x, "k=0")
		s.split(x, y)
		s.publish(x, "k=1 j=1"+evictAll)
		s.publish(y, "k=2")
		s.split("ab")
		s.wantState("j=1 k=2")
	})
}

func TestMergeOfSeveralOffers(t *testing.T) {
	const keys = 2*offerEntries + 7
	s := newScenario(t, "ab", ringbuf.Rule{Limits: Limits{Events: 100, Keys: keys}})
	s.publish("a", ".")
	s.split("a", "b")
	for i := range keys {
		s.publish(s.names[i%2], fmt.Sprint(i, "=old"))
		s.publish(s.names[1-i%2], fmt.Sprint(i, "=new"))
	}
	s.split("ab")
	for _, name := range s.names {
		if got := strings.Count(scriptOf(s.log(name).state(s.log(name).visible)), "=new"); got != keys {
			t.Errorf("%s has the later value of %d keys, want %d", name, got, keys)
		}
	}
}

func TestOriginalsAreBounded(t *testing.T) {
	s := newScenario(t, "a", smallRing)
	s.publish("a", ".")
	r := s.relays["a"]
	for i := range uint64(1000) {
		e := scripted(fmt.Sprint("k=", i))
		e.Position, e.Key, e.Commit = pos(7, i+1), r.newKey(), s.now.UnixMilli()
		r.Receive(s.now, "b", Offer{Topic: Topic(s.topic), Entries: []Entry{e}})
	}
	if n := len(s.log("a").rare.originals.list); n == 0 || n > 100 {
		t.Errorf("%d originals for a ring of 8 events and one key", n)
	}
}

// Followers learn at once that both branches have an event, but get the restatement only when it is
// committed. If the owner dies in between, the next one must restate the value.
func TestMergeInterruptedByAFailover(t *testing.T) {
	s := newScenario(t, "abc", smallRing)
	for _, name := range s.names {
		s.publish(name, ".")
	}
	s.split("ab", "c")
	s.publish("a", "k=1 k=2#both")
	s.publish("c", "k=2#both")
	saw, l := s.log("c").position(s.log("c").visible), s.log("b")
	l.apply([]Note{{Alias: Alias{saw, l.visible}}}) // all that b gets of a's merge
	s.split("a", "b", "c")
	s.split("a", "bc")
	if s.log("b").has(saw) {
		t.Fatal("the branch of c should have lost")
	}
	s.want("viewer of the lost branch", s.resume("b", saw.String()), "k=1 k=2")
}

// The same when the key's last event is itself the result of a merge.
func TestSecondMergeInterruptedByAFailover(t *testing.T) {
	s := newScenario(t, "abcd", smallRing)
	for _, name := range s.names {
		s.publish(name, ".")
	}
	s.split("ab", "c", "d")
	s.publish("a", ".")
	s.publish("d", "k=1 k=2#both")
	s.publish("c", "k=2#both")
	s.split("abd", "c")
	saw, l := s.log("c").position(s.log("c").visible), s.log("b")
	l.apply([]Note{{Alias: Alias{saw, l.visible}}})
	s.split("a", "bd", "c")
	s.split("a", "bcd")
	s.want("viewer of the lost branch", s.resume("b", saw.String()), ". k=1 k=2")
}

// A viewer has read k=1 and k=2 in the merged log, and then k=1 again at a relay that still shows the
// lost branch. It needs the state, even if both events are evicted.
func TestValueRereadOnALostBranch(t *testing.T) {
	for _, rest := range []string{"", evictAll} {
		s := newScenario(t, "abc", smallRing)
		for _, name := range s.names {
			s.publish(name, ".")
		}
		s.split("ab", "c")
		s.publish("a", ".")
		s.publish("c", "k=1")
		reread := s.log("c").position(s.log("c").visible)
		s.split("abc")
		s.publish("a", "k=2"+rest)
		l := s.log("a")
		if route := l.router().route(Place{At: reread, Lost: l.position(l.visible)}); route.Found == Known {
			t.Errorf("with %q after it, the viewer goes on without a gap: %+v", rest, route)
		}
	}
}

func TestOutdatedValues(t *testing.T) {
	gap := Entry{Kind: Gap, Body: []byte("event: freshet.gap\ndata: {\"reason\":\"origin\"}\n")}
	want := func(s *scenario, outdated bool) {
		s.t.Helper()
		for _, name := range s.names {
			if got := s.log(name).ring.Outdated(nil); got != outdated {
				s.t.Errorf("at %s, outdated is %v", name, got)
			}
		}
	}
	t.Run("copied and stored after the gap's eviction", func(t *testing.T) {
		s := newScenario(t, "abc", smallRing)
		s.publish("a", "k=1")
		s.commit("a", gap)
		s.publish("a", evictAll)
		s.publish("c", ".")
		want(s, true)
		for _, name := range s.names {
			s.start(name)
		}
		s.split("abc")
		s.publish("c", ".")
		want(s, true)
		s.publish("a", "k=2")
		want(s, false)
	})
	for _, skipped := range []bool{false, true} {
		eitherWay(t, fmt.Sprint("merge, origin's gap ", skipped), func(s *scenario, x, y string) {
			s.publish(x, "k=0")
			if s.split(x, y); skipped {
				s.commit(x, gap)
			}
			s.publish(x, "j=1"+evictAll)
			s.publish(y, ".")
			s.split("ab")
			want(s, skipped)
		})
	}
}
