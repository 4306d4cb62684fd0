package access

import (
	"strings"
	"testing"
	"time"
)

func (s *lineScript) read(topic string, header ...string) Verdict {
	return s.wait(s.t, s.request(Read, topic, "", header...))
}

// A client must not get another's cached answer by moving characters between topic and credentials.
func TestAnswersAreNotSharedBetweenSimilarQuestions(t *testing.T) {
	playLine(t, 0, func(s *lineScript) {
		s.app.say(200, "Cache-Control", "max-age=60")
		expect(s.t, "its own topic", s.read("users/1", "Cookie: 2a=b; id=1"), "allowed")
		s.app.say(403)
		if v := s.read("users/12", "Cookie: a=b; id=1"); v.Answer != Forbidden {
			s.t.Errorf("another user's topic: %v, want forbidden", v)
		}
	})
}

// An outage is logged once, and is not cached for as long as the error page says.
func TestApplicationRecovers(t *testing.T) {
	playLine(t, 0, func(s *lineScript) {
		s.app.say(502, "Cache-Control", "max-age=3600")
		for _, topic := range []string{"a", "b", "c"} {
			if v := s.read(topic); v.Answer != Later {
				s.t.Errorf("during the outage: %v, want later", v)
			}
		}
		if n := strings.Count(s.logged.String(), "no usable answer"); n != 1 {
			s.t.Errorf("the outage was logged %d times, want once", n)
		}
		s.app.say(200)
		time.Sleep(keepSilence)
		expect(s.t, "after the outage", s.read("c"), "allowed")
	})
}

// Open streams end when the application allows their client other keys.
func TestOtherKeysReplaceAGrant(t *testing.T) {
	playLine(t, 0, func(s *lineScript) {
		s.app.say(200, "Cache-Control", "no-cache", "Freshet-Keys", "a,b")
		wide := s.read("t").Grant.Hold()
		defer wide.Release()
		s.app.say(200, "Freshet-Keys", "a")
		expect(s.t, "with fewer keys", s.read("t"), "allowed")
		if ends, _ := wide.Ends(time.Now()); ends.After(time.Now()) || !wide.Replaced() {
			s.t.Errorf("the wider grant lasts until %v, want it replaced", ends)
		}
	})
}

func TestAskNeedsHTTP(t *testing.T) {
	if _, err := New(Config{Ask: "htps://app.example/"}, Host{}); err == nil {
		t.Error("a URL with a mistyped scheme is accepted")
	}
}
