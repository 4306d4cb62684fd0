package feeds

import (
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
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

func TestStreamThatStopsMappingIsDown(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, event_key: "{k}", skip: ping, unmapped_timeout: 1m}]`, func(s *stage) {
		l, p := s.Listen("t", ""), s.origin.WantRequest("").Open()
		sendFor := func(d time.Duration, message string) {
			for range d / (10 * time.Second) {
				p.Send(message + "\n\n")
				time.Sleep(10 * time.Second)
			}
		}
		sendFor(2*time.Minute, `data: [{"k":1},{"ack":1}]`)
		sendFor(2*time.Minute, "event: ping\ndata: {}")
		sendFor(time.Minute, `data: {"renamed":1}`)
		l.WantSources()
		sendFor(20*time.Second, `data: {"renamed":1}`)
		l.WantSources("down")
		s.WantLogged("unmapped_timeout", true)

		p.Cut()
		p = s.origin.WantRequest("").Open()
		sendFor(2*time.Minute, ": a connection alone is no recovery")
		l.WantSources()
		sendFor(10*time.Second, `data: {"k":1}`)
		l.WantSources(`"up"`)
		sendFor(time.Minute, "data: not JSON")
		l.WantSources()
		sendFor(20*time.Second, "data: not JSON")
		l.WantSources("down")
	})
}

func TestUnmappedTimeoutNeedsAMappedStream(t *testing.T) {
	for _, settings := range []string{"unmapped_timeout: 1m", "unmapped_timeout: 1m, each: d, poll: 5s", "unmapped_timeout: 1ms, each: d"} {
		_, err := config.Load(config.Layers{File: writeConfig(t, `feeds: [{url: "http://o/", topic: t, `+settings+"}]")})
		if err == nil || !strings.Contains(err.Error(), "feeds[0].unmapped_timeout") {
			t.Errorf("%s: %v", settings, err)
		}
	}
}
