package feeds

import (
	"testing"
	"time"
)

func TestSilentOriginIsDownUntilAHeartbeat(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, event_key: "{k}"}]`, func(s *stage) {
		l := s.Listen("t", "")
		for range 3 {
			s.origin.WantRequest("").Open().Send(": hello\n\n")
		}
		p := s.origin.WantRequest("").Open()
		l.WantSources("down")
		for i := range 10 {
			time.Sleep(15 * time.Second)
			if i == 1 {
				l.WantSources(`"up"`)
			}
			p.Send("data: {\"market\":\"closed\"}\n\n")
		}
		l.WantSources()
	})
}

func TestUnmappablePollIsDownAndRedacted(t *testing.T) {
	play(t, `feeds: [{url: "http://o/?key=hunter22", poll: 5s, topic: t, event_key: "{k}"}]`, func(s *stage) {
		l := s.Listen("t", "")
		s.Poll(`[{"k":1}]`)
		for range 4 {
			s.Poll(`[{"hunter22":1}]`)
		}
		l.WantSources("down")
		s.WantLogged("item dropped", true)
		s.WantLogged("hunter22", false)
	})
}
