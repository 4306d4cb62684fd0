package agree

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

var minuteTTL = ringbuf.Rule{Limits: Limits{Events: 8, Keys: 4}, KeyTTL: time.Minute}

// tailOf returns the events after a sequence, with a minus before each removal.
func (s *scenario) tailOf(at string, seq uint64) string {
	var texts []string
	for _, e := range s.log(at).after(seq, s.log(at).visible) {
		switch text := scriptOf([]Entry{e}); {
		case ringbuf.IsReset(e.Body):
			texts = append(texts, "RESET")
		case ringbuf.HeaderOf(e.Body).Op == ringbuf.OpRemove:
			texts = append(texts, "-"+text)
		default:
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, " ")
}

func TestKeysExpire(t *testing.T) {
	s := newScenario(t, "ab", minuteTTL)
	s.publish("b", "k=1 j=1 gone=1 gone="+evictAll)
	s.pass(30 * time.Second)
	s.publish("b", "j=2")
	from := s.log("b").visible
	s.pass(25 * time.Second)
	s.wantState("j=2 k=1")
	s.pass(5 * time.Second)
	s.wantState("j=2")
	s.publish("a", "k=2")
	s.pass(2 * time.Minute)
	s.want("events", s.tailOf("b", from), "-k=1 k=2 -j=2 -k=2")
}

func TestExpirySurvivesFailoverAndRestart(t *testing.T) {
	for name, fault := range map[string]func(*scenario){
		"failover": func(s *scenario) { s.split("a", "bc") },
		"restart": func(s *scenario) {
			for _, name := range s.names {
				s.start(name)
			}
			s.split("abc")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "abc", minuteTTL)
			s.publish("a", "k=1"+evictAll)
			from := s.log("a").visible
			s.pass(40 * time.Second)
			fault(s)
			s.want("before", s.tailOf("b", from), "")
			s.pass(9 * time.Second)
			s.want("after", s.tailOf("b", from), "-k=1")
			s.split("abc")
			s.want("healed", s.tailOf("b", from), "-k=1")
		})
	}
}

func TestExpiryBetweenBranches(t *testing.T) {
	for _, order := range []string{"ab", "ba"} {
		for _, c := range []struct {
			name, other, want string
			skew              time.Duration
		}{
			{name: "loses to an earlier update", other: "k=2", want: "k=2"},
			{name: "loses to an evicted update", other: "k=2" + evictAll, want: "k=2"},
			{name: "loses to an update with a slow clock", other: "k=2", want: "k=2", skew: -25 * time.Second},
			{name: "beats its value", other: ".", skew: -25 * time.Second},
		} {
			t.Run(c.name+"/"+order, func(t *testing.T) {
				s, x, y := newScenario(t, "ab", minuteTTL), order[:1], order[1:]
				s.publish(x, "k=1")
				s.publish(y, ".")
				s.split(x, y)
				s.relays[y].SuspendExpiry(func(string, bool) bool { return true })
				s.skew[y] = c.skew
				s.publish(y, c.other)
				s.pass(51 * time.Second)
				s.want("the side without the update", s.tailOf(x, 2), "-k=1")
				s.relays[x].SuspendExpiry(func(string, bool) bool { return true })
				s.split("ab")
				s.wantState(c.want)
			})
		}
	}
}

// One side's pull lags. After the merge it brings an older value, and then the one that has expired.
func TestRepeatedValueStaysExpired(t *testing.T) {
	for _, evicted := range []string{"", evictAll} {
		s := newScenario(t, "abc", minuteTTL)
		s.pull("a", 1, "0#0")
		s.split("ab", "c")
		s.pull("c", 1, "k=2#2")
		s.publish("a", ".")
		s.pass(61 * time.Second)
		s.split("abc")
		s.pull("a", 2, "k=1#1")
		s.publish("a", evicted)
		s.wantState("k=1")
		if s.pull("a", 2, "k=2#2"); s.answer.Outcome != Duplicate {
			t.Fatalf("the repeated value: %+v", s.answer)
		}
		s.wantState("")
	}
}

func TestExpiryFollowsTheRules(t *testing.T) {
	s := newScenario(t, "a", ringbuf.Rule{Limits: smallRing.Limits})
	setTTL := func(ttl time.Duration) {
		s.relays["a"].Retain(s.now, &ringbuf.Rules{Default: ringbuf.Rule{Limits: smallRing.Limits, KeyTTL: ttl}}, 0)
		s.pass(time.Second)
	}
	s.publish("a", "k=1")
	s.pass(time.Minute)
	setTTL(time.Hour)
	s.publish("a", "j=1")
	s.wantState("j=1 k=1")
	setTTL(time.Minute)
	s.wantState("j=1")
	setTTL(0)
	s.pass(2 * time.Minute)
	s.wantState("j=1")
	s.commit("a", Entry{Kind: End})
	setTTL(time.Second)
	s.wantState("j=1")
}

func TestExpiryAfterAFeedsSnapshot(t *testing.T) {
	s := newScenario(t, "a", minuteTTL)
	s.commit("a", Entry{Body: ringbuf.MarkSnapshot([]byte("all"))})
	s.publish("a", "k=1 j=1 j= k=2")
	s.pass(3 * time.Minute)
	s.want("events", s.tailOf("a", 5), "-k=2")
}

func TestExpirySparesAnUncommittedUpdate(t *testing.T) {
	s := newScenario(t, "ab", minuteTTL)
	s.publish("a", "k=1")
	s.pass(59700 * time.Millisecond)
	s.relays["a"].Publish(s.now, s.topic, []Entry{scripted("k=2")}, 0)
	s.now = s.now.Add(300 * time.Millisecond)
	s.relays["a"].Tick(s.now)
	s.pass(time.Second)
	s.want("events", s.tailOf("a", 0), "k=1 k=2")
}

func TestManyKeysExpireInSmallSteps(t *testing.T) {
	s := newScenario(t, "a", ringbuf.Rule{Limits: Limits{Keys: 1000}, KeyTTL: time.Second})
	var entries []Entry
	for i := range 1000 {
		entries = append(entries, scripted(fmt.Sprint(i, "=1")))
	}
	s.relays["a"].Publish(s.now, s.topic, entries, 0)
	for range 60 {
		before := max(s.log("a").visible, 1000)
		if s.pass(time.Millisecond); s.log("a").visible > before+expiryBatch {
			t.Fatalf("%d keys expired in one step", s.log("a").visible-before)
		}
	}
	s.wantState("")
	if n := s.relays["a"].Usage().Expired; n != 1000 {
		t.Errorf("%d keys were counted", n)
	}
}
