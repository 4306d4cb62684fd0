package agree

import "testing"

// An event that is published at the standby is visible there when the publisher gets its answer.
func TestStandbyShowsBeforeItAnswers(t *testing.T) {
	s := newScenario(t, "ab", smallRing)
	s.publish("b", "first")
	s.relays["b"].Publish(s.now, s.topic, []Entry{scripted("second")}, 99)
	wantVisibleWhenAnswered(s, "b")
}

func wantVisibleWhenAnswered(s *scenario, at string) {
	t := s.t
	for _, from := range []string{at, "a", "b", "a"} {
		for _, m := range s.relays[from].Take().Messages {
			s.transmit(from, m.To, m.Message)
			if _, answered := m.Message.(Published); answered {
				if visible := s.log(at).visible; visible != 2 {
					t.Errorf("%d events are visible, want 2", visible)
				}
				return
			}
		}
	}
	t.Fatal("the owner did not answer")
}

func TestFollowerShowsBeforeItAnswers(t *testing.T) {
	s := newScenario(t, "abc", smallRing)
	s.publish("c", "first")
	s.relays["c"].Publish(s.now, s.topic, []Entry{scripted("second")}, 99)
	wantVisibleWhenAnswered(s, "c")
}
