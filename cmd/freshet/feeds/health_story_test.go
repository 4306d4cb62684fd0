package feeds

import (
	"strconv"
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

// EventAge is the value of the only feed's metric.
func (s *stage) EventAge() float64 {
	s.t.Helper()
	families, _ := s.counts.Gather()
	for _, family := range families {
		if family.GetName() == "freshet_feed_event_age_seconds" {
			return family.GetMetric()[0].GetGauge().GetValue()
		}
	}
	s.t.Fatal("the age of the last event is not exported")
	return 0
}

func TestFrozenFeedIsDownUntilAnEvent(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, event_key: "{k}", event_timeout: 1m}]`, func(s *stage) {
		l, p := s.Listen("t", ""), s.origin.WantRequest("").Open().Send("data: {\"k\":1}\n\n")
		freeze := func() {
			for range 5 {
				time.Sleep(10 * time.Second)
				p.Send(": ping\n\ndata: {\"heartbeat\":1}\n\n").WantClosed(false)
			}
			time.Sleep(10 * time.Second)
			p.WantClosed(true)
		}
		freeze()
		if age := s.EventAge(); age != 60 {
			t.Errorf("the last event is %v s old", age)
		}
		p = s.origin.WantRequest("").Open()
		freeze()
		l.WantSources("down")
		s.WantLogged("event_timeout (1m0s)", true)
		s.origin.WantRequest("").Open().Send("data: {\"k\":2}\n\n")
		time.Sleep(time.Second)
		l.WantSources(`"up"`)
	})
}

func TestFrozenPollIsDownUntilItChanges(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, poll: 5s, event_timeout: 1m}]`, func(s *stage) {
		l := s.Listen("t", "")
		for range 20 {
			s.Poll(`[1]`)
		}
		l.WantSources("down")
		s.Poll(`[2]`)
		time.Sleep(time.Second)
		l.WantSources(`"up"`)
	})
}

func TestDisplacedFeedIsDownUntilAConnectionLasts(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t}]`, func(s *stage) {
		l, began := s.Listen("t", ""), time.Now()
		for range 8 {
			s.origin.WantRequest("").Open().Send("data: 1\n\n").Cut()
		}
		p := s.origin.WantRequest("").Open().Send("data: 1\n\n")
		if took := time.Since(began); took < 74*time.Second {
			t.Errorf("9 connections in %v", took)
		}
		time.Sleep(9 * time.Second)
		l.WantSources("down")
		time.Sleep(2 * time.Second)
		l.WantSources(`"up"`)
		p.Cut()
		began = time.Now()
		if s.origin.WantRequest(""); time.Since(began) > 2*time.Second {
			t.Errorf("waited %v after a connection that lasted", time.Since(began))
		}
	})
}

func TestLogHasTheProvidersReason(t *testing.T) {
	play(t, `feeds: [{url: "http://o/?key=hunter22", topic: t, fail: {status: error}}]`, func(s *stage) {
		s.origin.WantRequest("").Respond(403).Send("plan expired\x1b for hunter22" + strings.Repeat(".", 600) + "END").w.Close()
		s.origin.WantRequest("").Open().Send(`data: [{"p":1},{"status":"error","text":"no symbol ZZZ"}]` + "\n\n")
		for text, want := range map[string]bool{"plan expired  for [redacted]": true, "no symbol ZZZ": true, "hunter22": false, "END": false} {
			s.WantLogged(text, want)
		}
	})
}

func TestTemplateWaitsForItsSnapshot(t *testing.T) {
	play(t, `feeds: [{template: "http://o/{name}", prefix: m/, snapshot: reset}]`, func(s *stage) {
		asked := s.Ask("m/1?from=state", "")
		p := s.origin.WantRequest("").Open()
		if time.Sleep(time.Second); len(asked) > 0 {
			t.Error("the subscriber got a state before the snapshot")
		}
		p.Send("event: reset\ndata: 1\n\n")
		(<-asked).WantSources()

		asked, began := s.Ask("m/quiet?from=state", ""), time.Now()
		s.origin.WantRequest("").Open()
		if (<-asked).WantSources(); time.Since(began) != 2*time.Second+replayQuiet {
			t.Errorf("waited %v for a snapshot that does not come", time.Since(began))
		}
	})
}

// An origin that ends each response at once is up while it brings new data, and otherwise backed off.
func TestLongPolling(t *testing.T) {
	for _, c := range []struct {
		name, response string // # is the number of the response
		least, most    int    // requests in five minutes
		down           bool
	}{
		{"ids", "id: #\ndata: #\n\n", 200, 500, false},
		{"ids and a greeting", "data: hello\n\nid: #\ndata: #\n\n", 200, 500, false},
		{"ids and a retry", "retry: 500\nid: #\ndata: #\n\n", 900, 1500, false},
		{"no ids", "data: #\n\n", 95, 105, false},
		{"one id", "id: 1\ndata: #\n\n", 95, 105, false},
		{"equal data", "id: #\ndata: reload\n\n", 95, 105, false},
		{"a greeting", "data: hello\n\n", 10, 25, true},
		{"a snapshot", "id: 1\ndata: a\n\nid: 2\ndata: b\n\n", 10, 25, true},
		{"an error", "id: #\ndata: #\n\ndata: {\"error\":\"displaced\"}\n\n", 10, 25, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, `feeds: [{url: "http://o/", topic: t, fail: {error: displaced}}]`, func(s *stage) {
				l, n := s.Listen("t", ""), 0
				for began := time.Now(); time.Since(began) < 5*time.Minute; n++ {
					(<-s.origin.requests).Open().Send(strings.ReplaceAll(c.response, "#", strconv.Itoa(n))).w.Close()
				}
				if n < c.least || n > c.most {
					t.Errorf("%d requests, want %d to %d", n, c.least, c.most)
				}
				if c.down {
					l.WantSources("down")
				} else {
					l.WantSources()
				}
			})
		})
	}
}

// Most long polls send their header only with an event, or when they give up.
func TestLongPollThatHoldsItsHeader(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t}]`, func(s *stage) {
		l := s.Listen("t", "")
		s.origin.WantRequest("").Open().Events(1, 1).w.Close()
		for range 5 {
			p := s.origin.WantRequest("1")
			time.Sleep(25 * time.Second)
			p.Open().w.Close()
		}
		l.WantSources()

		s.origin.WantRequest("1") // it gets no response
		time.Sleep(time.Minute)
		l.WantSources("down")
		for n := 2; n < 6; n++ {
			(<-s.origin.requests).Open().Events(n, n).w.Close()
		}
		time.Sleep(time.Second)
		l.WantSources(`"up"`)
	})
}
