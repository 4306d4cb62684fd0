package agree

import (
	"fmt"
	"testing"
	"time"

	"freshet/ringbuf"
)

// A queuedMessage waits for a slow relay. One without a Message is a ping, or the answer to one.
type queuedMessage struct {
	from     string
	message  Message
	pingedAt time.Time
	isPong   bool
}

// slowRelays are three relays that each handle few messages a second, and measure round trips as links do.
type slowRelays struct {
	now        time.Time
	names      []string
	relays     map[string]*Relay
	inboxes    map[string][]queuedMessage
	roundTrips map[[2]string]time.Duration
}

func newSlowRelays() *slowRelays {
	s := &slowRelays{
		now: time.Unix(1000, 0), names: []string{"a", "b", "c"},
		relays: map[string]*Relay{}, inboxes: map[string][]queuedMessage{}, roundTrips: map[[2]string]time.Duration{},
	}
	view := []Member{{Name: "a", State: Ready}, {Name: "b", State: Ready}, {Name: "c", State: Ready}}
	for i, name := range s.names {
		r := New(Config{Name: name, Nonce: uint32(i + 1), Patience: time.Hour})
		r.SetRoundTrip(func(peer string) time.Duration { return s.roundTrips[[2]string{name, peer}] })
		r.View(s.now, view)
		for _, peer := range s.names {
			if peer != name {
				r.LinkUp(s.now, peer)
			}
		}
		s.relays[name] = r
	}
	return s
}

// step lets 100 ms pass, in which each relay handles at most so many messages.
func (s *slowRelays) step(messages int) {
	s.now = s.now.Add(100 * time.Millisecond)
	for _, name := range s.names {
		r := s.relays[name]
		r.Tick(s.now)
		s.receive(name, messages)
		for _, m := range r.Take().Messages {
			s.inboxes[m.To] = append(s.inboxes[m.To], queuedMessage{from: name, message: m.Message})
		}
		for _, peer := range s.names {
			if peer != name {
				s.inboxes[peer] = append(s.inboxes[peer], queuedMessage{from: name, pingedAt: s.now})
			}
		}
	}
}

func (s *slowRelays) receive(name string, messages int) {
	for messages > 0 && len(s.inboxes[name]) > 0 {
		m := s.inboxes[name][0]
		s.inboxes[name] = s.inboxes[name][1:]
		switch {
		case m.message != nil:
			s.relays[name].Receive(s.now, m.from, m.message)
			messages--
		case m.isPong:
			s.roundTrips[[2]string{name, m.from}] = s.now.Sub(m.pingedAt)
		default:
			s.inboxes[m.from] = append(s.inboxes[m.from], queuedMessage{from: name, pingedAt: m.pingedAt, isPong: true})
		}
	}
}

func (s *slowRelays) standbys() (topics int) {
	for _, r := range s.relays {
		count := r.Count()
		if count.waiting() > 0 {
			return 0
		}
		topics += count.Standby
	}
	return topics
}

// TestBackedUpLinksDrain: so many topics need an owner and a standby at once that their requests take
// seconds to get through. With fixed timeouts, the repetitions keep the links full for ever.
func TestBackedUpLinksDrain(t *testing.T) {
	for topics := 100; topics <= 200; topics += 10 { // the number decides which relay falls behind
		t.Run(fmt.Sprint(topics), func(t *testing.T) { testBackedUpLinksDrain(t, topics) })
	}
}

func testBackedUpLinksDrain(t *testing.T, topics int) {
	const messagesPerStep = 3
	s := newSlowRelays()
	for i := range topics {
		entry := Entry{Key: KeyOf(fmt.Sprint(i)), Body: []byte("x")}
		s.relays[s.names[i%3]].Publish(s.now, fmt.Sprint("t", i), []Entry{entry}, uint64(i+1))
	}
	for end := s.now.Add(3 * time.Minute); s.standbys() < topics; s.step(messagesPerStep) {
		if s.now.After(end) {
			t.Fatalf("the topics never become safe: %+v; round trips %v", s.relays["a"].Count(), s.roundTrips)
		}
	}
}

func TestOnePromptLinkKeepsTheTimeout(t *testing.T) {
	s := newSlowRelays()
	a := s.relays["a"]
	s.roundTrips[[2]string{"a", "b"}] = 10 * time.Second
	if got := a.answerTimeout(); got != a.cfg.Silence {
		t.Errorf("with one slow link, the timeout is %v", got)
	}
	s.roundTrips[[2]string{"a", "c"}] = 5 * time.Second
	if got := a.answerTimeout(); got <= 5*time.Second || got >= 10*time.Second {
		t.Errorf("with round trips of 5 and 10 s, the timeout is %v", got)
	}
}

func TestOnlyAReplaceableRelayIsGivenUpForItsBacklog(t *testing.T) {
	s := newSlowRelays()
	a := s.relays["a"]
	s.roundTrips[[2]string{"a", "b"}] = 10 * time.Second
	for _, c := range []struct {
		peer            string
		waited          time.Duration
		replace, repeat bool
	}{
		{"c", 999 * time.Millisecond, false, false},
		{"c", time.Second, true, true},
		{"b", 1599 * time.Millisecond, false, false},
		{"b", 1600 * time.Millisecond, true, false},
		{"b", 22 * time.Second, true, true},
	} {
		sent := a.now.Add(-c.waited)
		replace, repeat := a.isWorthReplacing(c.peer, sent), a.isOverdue(c.peer, sent)
		if replace != c.replace || repeat != c.repeat {
			t.Errorf("replace %v, repeat %v; want %+v", replace, repeat, c)
		}
	}
}

func (s *scenario) setRoundTrips(d time.Duration) {
	for _, r := range s.relays {
		r.SetRoundTrip(func(string) time.Duration { return d })
	}
}

func TestWhenALostRequestIsRepeated(t *testing.T) {
	drain := func(s *scenario) {
		members := membersOf("abc")
		members[0].State = Draining
		s.relays["a"].View(s.now, members)
	}
	takeOverWithoutTheLog := func(s *scenario) {
		s.side["a"] = "ac" // b misses the event, and c becomes the standby
		s.commit("a", scripted("second"))
		s.pass(2 * time.Second)
		s.connect("a", "bc")
	}
	merge := func(s *scenario) {
		s.split("ab", "c")
		s.publish("c", "second")
		s.connect("abc")
	}
	for _, c := range []struct {
		request         string
		cause           func(*scenario)
		roundTrip, want time.Duration
	}{
		{"agree.Seal", drain, 500 * time.Millisecond, 1500 * time.Millisecond},
		{"agree.Seal", drain, 10 * time.Second, 1600 * time.Millisecond},                       // a sealed topic commits nothing
		{"agree.Pull", takeOverWithoutTheLog, 500 * time.Millisecond, 1600 * time.Millisecond}, // with a Pause
		{"agree.Offer", merge, 500 * time.Millisecond, 2500 * time.Millisecond},
	} {
		s := newScenario(t, "abc", ringbuf.Rule{})
		s.publish("c", "first")
		s.setRoundTrips(c.roundTrip)
		var sent []time.Time
		s.loses = func(m Message) bool {
			isRequest := fmt.Sprintf("%T", m) == c.request
			if isRequest {
				sent = append(sent, s.now)
			}
			return isRequest
		}
		c.cause(s)
		s.deliver()
		s.pass(10 * time.Second)
		if len(sent) < 2 || sent[1].Sub(sent[0]) != c.want {
			t.Errorf("%s with a round trip of %v was sent at %v, want it again after %v", c.request, c.roundTrip, sent, c.want)
		}
	}
}

// Each attempt behind a detour takes long. The first standby must not be due again when the second fails.
func TestThirdStandbyAfterTwoSilentOnes(t *testing.T) {
	s := newScenario(t, "abcd", ringbuf.Rule{})
	s.publish("a", "first")
	s.side["a"], s.side["b"], s.side["c"] = "ad", "bcd", "bcd"
	for _, name := range []string{"b", "c"} {
		s.relays["a"].LinkDown(s.now, name)
		s.relays[name].LinkDown(s.now, "a")
	}
	s.pass(time.Minute)
	s.setRoundTrips(450 * time.Millisecond)
	s.side["d"] = "ad" // what d passes on is lost
	s.commit("a", scripted("second"))
	s.pass(4500 * time.Millisecond)
	if s.answer.Outcome != Committed {
		t.Errorf("the publisher got %+v", s.answer)
	}
}
