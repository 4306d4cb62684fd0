package agree

import (
	"testing"
	"time"

	"freshet/ringbuf"
)

// The standby does not follow the owner, but its subscribers count like a follower's.
func TestWantedAtTheStandby(t *testing.T) {
	for name, fill := range map[string]func(*scenario){
		"empty, and held once": func(s *scenario) {
			s.relays["a"].Open(s.now, s.topic, true)
			s.pass(time.Second)
			s.relays["a"].Close(s.now, s.topic, true)
		},
		"ended, and expired": func(s *scenario) { s.commit("b", Entry{Kind: End}) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "abc", ringbuf.Rule{Ended: time.Second})
			s.relays["b"].Open(s.now, s.topic, false)
			fill(s)
			s.pass(time.Minute)
			if n := s.countNotices("takeover"); n != 1 || s.relays["b"].topics[s.topic].role != standby {
				t.Errorf("%d takeovers, and b is a %v", n, s.relays["b"].topics[s.topic].role)
			}
			s.relays["b"].Close(s.now, s.topic, false)
			s.pass(time.Second)
			for name, r := range s.relays {
				if len(r.Topics()) > 0 {
					t.Errorf("%s keeps the topic without subscribers", name)
				}
			}
		})
	}
}

// A quiet topic is idle from when its last subscriber leaves, however long that one has stayed.
func TestIdleBeginsWhenUseEnds(t *testing.T) {
	for _, at := range []string{"a", "b"} {
		p := newPair(Config{})
		p.pass(5 * time.Second)
		p.publish("k", Event)
		p.relays[at].Open(p.now, "t", false)
		p.pass(72 * time.Hour)
		p.relays[at].Close(p.now, "t", false)
		p.settle()
		p.pass(23 * time.Hour)
		if p.held() != 2 {
			t.Errorf("forgotten less than a day after its subscriber at %s left", at)
		}
		p.pass(2 * time.Hour)
		if p.held() != 0 {
			t.Errorf("kept for more than a day after its subscriber at %s left", at)
		}
	}
}

func TestCursorLogLivesAsLongAsItsSource(t *testing.T) {
	const day = 24 * time.Hour
	rules := &ringbuf.Rules{List: []ringbuf.Rule{
		{Match: "aged", Limits: Limits{Age: 3 * day}}, {Match: "keyed", KeyTTL: 3 * day}, {Match: "ended", Ended: 3 * day},
	}}
	for source, keep := range map[string]time.Duration{"plain": day, "aged": 3 * day, "keyed": 3 * day, "ended": 3 * day} {
		cfg, log := Config{History: true, Rules: rules}, CursorLog+source
		r, now := lone(cfg)
		r.Publish(now, log, []Entry{{Body: []byte("data: 1-1\n")}}, 1)
		stored := disk{}
		stored.flush(r)
		for quiet, kept := range map[time.Duration]bool{keep - time.Hour: true, keep + time.Hour: false} {
			restarted := New(r.cfg)
			stored.restore(restarted, now.Add(quiet))
			if got := restarted.topics[log] != nil; got != kept {
				t.Errorf("the cursor of %s after %v: kept is %v", source, quiet, got)
			}
		}
	}
}
