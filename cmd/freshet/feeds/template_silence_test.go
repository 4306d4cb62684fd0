package feeds

import (
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/relay"
)

// playRestart tells a story of a relay with history, and another of the same relay three hours after the
// first began. Each bubble begins at the same time.
func playRestart(t *testing.T, feeds string, before, after func(s *stage)) {
	playRestartWith(t, [2]string{feeds, feeds}, before, after)
}

// playRestartWith is playRestart with a configuration for each story.
func playRestartWith(t *testing.T, feeds [2]string, before, after func(s *stage)) {
	folder := t.TempDir()
	for i, tell := range []func(*stage){before, after} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Duration(i) * 3 * time.Hour)
			o := &puppetOrigin{t: t, requests: make(chan *pulled, 10_000)}
			s := newStage(t, feeds[i], o, relay.Config{}, func(n *cluster.Node) {
				n.History = cluster.History{Folder: folder, Flush: 100 * time.Millisecond}
				n.Limits.Age, n.Forget = 24*time.Hour, 24*time.Hour
			})
			s.origin = o
			tell(s)
		})
	}
}

const quietTemplate = `feeds: [{template: "http://o/{topic}", event_timeout: 100s, idle_timeout: 1h}]`

// resumeT opens the topic t for a viewer who has seen event 1.
func (s *stage) resumeT() (*listener, *pulled) {
	s.t.Helper()
	asked := s.Ask("t", "1")
	p := s.origin.WantRequest("1").Open()
	return <-asked, p
}

// wantDownAfter wants a viewer to be told of an outage when the rest of event_timeout has passed, and no sooner.
func (l *listener) wantDownAfter(rest time.Duration) {
	l.t.Helper()
	time.Sleep(rest + outageDelay - time.Second)
	l.WantSources()
	time.Sleep(2 * time.Second)
	l.WantSources("down")
}

func TestRestartCountsOnlyTimeWithViewers(t *testing.T) {
	for name, c := range map[string]struct {
		visits []time.Duration // ten minutes apart, after the event
		rest   time.Duration
	}{
		"no time":      {nil, 100 * time.Second},
		"one visit":    {[]time.Duration{45 * time.Second}, 55 * time.Second},
		"short visits": {[]time.Duration{8 * time.Second, 8 * time.Second, 8 * time.Second}, 76 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			playRestart(t, quietTemplate, func(s *stage) {
				l, p := s.openFor("t", "")
				p.Events(1, 1)
				l.Want("1 1")
				l.Leave()
				for _, visit := range c.visits {
					time.Sleep(10 * time.Minute)
					l, _ = s.resumeT()
					time.Sleep(visit)
					l.Leave()
				}
			}, func(s *stage) {
				l, _ := s.resumeT()
				l.wantDownAfter(c.rest)
			})
		})
	}
}

func TestRestartKeepsTheMarkOfAFrozenTopic(t *testing.T) {
	for name, viewersID := range map[string]string{"a viewer resumes": "1", "a new viewer is first": ""} {
		t.Run(name, func(t *testing.T) {
			playRestart(t, quietTemplate, func(s *stage) {
				l, p := s.openFor("t", "")
				p.Events(1, 1)
				l.wantDownAfter(100 * time.Second)
			}, func(s *stage) {
				asked := s.Ask("t", viewersID)
				p := s.origin.WantRequest("1").Open()
				l := <-asked
				time.Sleep(time.Second)
				l.WantSources(`"down","since":"2000-01-01T00:01:40Z"`)
				time.Sleep(time.Minute)
				l.WantSources()
				p.Events(2, 2)
				time.Sleep(time.Second)
				l.WantSources(`"up"`)
			})
		})
	}
}

func TestLongerTimeoutCountsNoTimeWithoutViewers(t *testing.T) {
	longer := strings.Replace(quietTemplate, "100s", "30m", 1)
	playRestartWith(t, [2]string{quietTemplate, longer}, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Events(1, 1)
		time.Sleep(100 * time.Second)
		l.Leave()
		time.Sleep(time.Hour)
		for len(s.origin.requests) > 0 { // the timeout has replaced the connection
			<-s.origin.requests
		}
		l, _ = s.resumeT()
		time.Sleep(20 * time.Second)
		l.Leave()
	}, func(s *stage) {
		l, _ := s.resumeT()
		l.wantDownAfter(28 * time.Minute)
	})
}

func TestEventVoidsTheRecordedSilence(t *testing.T) {
	playRestart(t, quietTemplate, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Events(0, 0)
		time.Sleep(95 * time.Second)
		p.Events(1, 1)
		l.Want("0 0", "1 1")
	}, func(s *stage) {
		l, _ := s.resumeT()
		l.wantDownAfter(100 * time.Second)
	})
}

func TestSilenceRecordKeepsItsFormat(t *testing.T) {
	fixture, err := os.ReadFile("testdata/cursor_silence.sse")
	if err != nil {
		t.Fatal(err)
	}
	want := silenceRecord{LastEvent: 1798374000000, Silence: 45000, DownSince: 1798374040000}
	if got, ok := parseSilenceRecord(fixture); !ok || got != want {
		t.Errorf("the fixture reads as %+v, want %+v", got, want)
	}
	if written := want.body(); string(written) != string(fixture) {
		t.Errorf("it is written as %s", written)
	}
}

func TestEventTimeoutPausesWithoutKeys(t *testing.T) {
	for name, meanwhile := range map[string]func(*stage){
		"one pull": func(*stage) {}, "a failover": (*stage).pullAnew, "a reload": (*stage).reloadSources,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMarket(habits{NoFirstValue: true}, 10)
				s := newMarketStage(t, m, strings.Replace(m.feed("all", anySymbol, ""), "{", "{event_timeout: 5m, idle_timeout: 9h, ", 1))
				wantDown := func(after time.Duration, want bool) {
					t.Helper()
					time.Sleep(after)
					if isDown := s.feeds.outages.down() > 0; isDown != want {
						t.Fatalf("at %v, the feed is down: %v, want %v", time.Now(), isDown, want)
					}
				}
				leave := s.watch(1, "A")
				time.Sleep(time.Second)
				m.trade(true)
				time.Sleep(2 * time.Minute)
				leave() // the key lingers for up to a minute
				for range 2 {
					wantDown(6*time.Minute, false)
					meanwhile(s)
				}
				wantDown(6*time.Minute, false)

				leave = s.watch(1, "A")
				wantDown(2*time.Minute, false)
				wantDown(time.Minute+outageDelay, true)
				leave()
				wantDown(6*time.Minute, false)

				s.watch(1, "A")
				wantDown(outageDelay+2*time.Second, true)
				m.trade(true)
				wantDown(time.Second, false)
			})
		})
	}
}

// serveFrozen answers each request of a pull, and sends first on the first connection only.
func (o *puppetOrigin) serveFrozen(first string) {
	go func() {
		for text := first; ; text = "" {
			select {
			case p := <-o.requests:
				io.WriteString(p.Open().w, text)
			case <-o.t.Context().Done():
				return
			}
		}
	}()
}

func TestPollsAreViewers(t *testing.T) {
	const event, bareID = "id: 1\ndata: 1\n\n", "id: 0\n\n"
	for name, c := range map[string]struct {
		first            string
		every            time.Duration
		earliest, latest time.Duration // of the first poll with the mark
	}{
		"within linger":                 {event, 20 * time.Second, 2 * time.Minute, 2 * time.Minute},
		"within linger, without events": {bareID, 20 * time.Second, 2 * time.Minute, 2 * time.Minute},
		"beyond linger":                 {event, time.Minute, 4 * time.Minute, 5 * time.Minute}, // the event races the first poll
		"beyond linger, without events": {bareID, time.Minute, 4 * time.Minute, 4 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, quietTemplate, func(s *stage) {
				s.origin.serveFrozen(c.first)
				for at := time.Duration(0); at <= c.latest+c.every; at += c.every {
					state := <-s.askState()
					if isDown := strings.Contains(state, `"down"`); isDown && at < c.earliest || !isDown && at >= c.latest {
						t.Errorf("the mark is due from %v to %v; the poll at %v got %s", c.earliest, c.latest, at, state)
					}
					time.Sleep(c.every)
				}
			})
		})
	}
}

func TestLingerBetweenStreamsDoesNotCount(t *testing.T) {
	for _, visit := range []time.Duration{0, 5 * time.Second} {
		play(t, quietTemplate, func(s *stage) {
			l, p := s.openFor("t", "")
			p.Events(1, 1)
			l.Want("1 1")
			time.Sleep(visit)
			l.Leave()
			time.Sleep(25 * time.Second)
			s.Listen("t", "1").wantDownAfter(100*time.Second - visit)
		})
	}
}
