package feeds

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/agree"
)

// askState requests the state of the topic t as JSON.
func (s *stage) askState() <-chan string {
	answered := make(chan string, 1)
	go func() {
		response, err := s.client.Get("http://relay.test/events/t?from=state&format=json")
		if err != nil {
			answered <- err.Error()
			return
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		answered <- string(body)
	}()
	return answered
}

// wantFirstState lets connect answer the pull for a first viewer, whose response must follow the replay at once.
// since is the mark's time of day; "" = there is no mark.
func (s *stage) wantFirstState(since string, connect func()) {
	s.t.Helper()
	time.Sleep(outageTick / 2)
	asked := s.askState()
	connect()
	connected := time.Now()
	state := <-asked
	isRight := strings.Contains(state, `"status":"down","since":"2000-01-01T`+since+`Z"`)
	if since == "" {
		isRight = strings.Contains(state, `"events"`) && !strings.Contains(state, `"down"`)
	}
	if waited := time.Since(connected); !isRight || waited > replayQuiet+10*time.Millisecond {
		s.t.Errorf("want the mark %q at once; after %v came %s", since, waited, state)
	}
}

// dropRequests forgets the connections that event_timeout has made.
func (o *puppetOrigin) dropRequests() {
	for len(o.requests) > 0 {
		<-o.requests
	}
}

func TestFirstResponseHasTheMark(t *testing.T) {
	for name, lastID := range map[string]string{"after an event": "1", "without any event": ""} {
		freeze := func(s *stage) {
			l, p := s.openFor("t", "")
			if lastID != "" {
				p.Events(1, 1)
			}
			l.wantDownAfter(100 * time.Second)
			l.Leave()
			time.Sleep(time.Hour)
			s.origin.dropRequests()
		}
		reopen := func(s *stage) { s.wantFirstState("00:01:40", func() { s.origin.WantRequest(lastID).Open() }) }
		t.Run(name+", after a restart", func(t *testing.T) { playRestart(t, quietTemplate, freeze, reopen) })
		t.Run(name+", after linger", func(t *testing.T) {
			play(t, quietTemplate, func(s *stage) {
				freeze(s)
				reopen(s)
			})
		})
	}
}

func TestMarkKeepsItsTime(t *testing.T) {
	playRestart(t, quietTemplate, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Events(1, 1)
		time.Sleep(40 * time.Second)
		l.Leave()
		time.Sleep(10 * time.Minute)
		l, _ = s.resumeT()
		time.Sleep(75 * time.Second)
		l.WantSources(`"down","since":"2000-01-01T00:11:40Z"`)
	}, func(s *stage) {
		s.wantFirstState("00:11:40", func() { s.origin.WantRequest("1").Open() })
	})
}

func TestRefreshesDoNotUnmarkAFrozenTopic(t *testing.T) {
	const feeds = `feeds: [{template: "http://o/{topic}", poll: 1s, event_key: "{k}", updates: replace, event_timeout: 20s}]`
	play(t, feeds, func(s *stage) {
		s.ExpireKeys(2 * time.Minute)
		asked := s.Ask("t", "")
		for range 40 {
			s.Poll(`[{"k":1}]`)
		}
		l := <-asked
		l.WantSources(`"down","since":"2000-01-01T00:00:20Z"`)
		s.WantCounted(map[string]float64{"events_total": 4})
		l.Leave()
		time.Sleep(time.Minute)
		s.origin.dropRequests()
		s.reloadSources()
		s.wantFirstState("00:00:20", func() { s.Poll(`[{"k":1}]`) })
	})
}

func TestExpiredKeyIsNewsOnlyWithAnotherValue(t *testing.T) {
	const feeds = `feeds: [{template: "http://o/{topic}", poll: 1s, event_key: "{k}", updates: replace, event_timeout: 20s}]`
	for item, since := range map[string]string{`{"k":1}`: "00:00:20", `{"k":1,"n":2}`: "", `{"k":2}`: ""} {
		play(t, feeds, func(s *stage) {
			s.ExpireKeys(2 * time.Minute)
			asked := s.Ask("t", "")
			for range 40 {
				s.Poll(`[{"k":1}]`)
			}
			(<-asked).Leave()
			time.Sleep(time.Hour)
			if keys := s.relay.Topics().CompleteLog("t").Keys(); keys != 0 {
				t.Errorf("%d keys have not expired", keys)
			}
			s.origin.dropRequests()
			s.wantFirstState(since, func() { s.Poll("[" + item + "]") })
			s.WantState("t", item)
		})
	}
}

func TestKeyThatExpiredDuringAnOutageIsNoNews(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, poll: 1s, event_key: "{k}", updates: replace, event_timeout: 20s}]`, func(s *stage) {
		s.ExpireKeys(time.Minute)
		l := s.Listen("t", "")
		s.Poll(`[{"k":1}]`)
		for range 70 {
			s.origin.WantRequest("").Status(503)
		}
		s.WantState("t")
		s.Poll(`[{"k":1}]`)
		s.WantState("t", `{"k":1}`)
		time.Sleep(time.Second)
		l.WantSources("down")
	})
}

// A successor takes a mark without a record for an older release's event_timeout.
func TestReloadDuringAnOutageFreezesNoTopic(t *testing.T) {
	play(t, strings.Replace(quietTemplate, "100s", "30m", 1), func(s *stage) {
		l, p := s.openFor("t", "")
		p.Events(1, 1)
		l.Want("1 1")
		l.Leave()
		time.Sleep(time.Hour)
		l, p = s.resumeT()
		p.Cut()
		time.Sleep(15 * time.Second)
		l.WantSources("down")
		s.origin.dropRequests()
		s.reloadSources()
		s.origin.WantRequest("1").Open()
		time.Sleep(5 * time.Second)
		l.WantSources(`"up"`)
	})
}

// Some origins open a stream for any name.
func TestMadeUpNamesLeaveFewRecords(t *testing.T) {
	play(t, quietTemplate, func(s *stage) {
		s.feeds.templates.eventless.AllowN(time.Now(), eventlessPerDay-2)
		for _, name := range []string{"t", "a", "b", "t"} {
			l, _ := s.openFor(name, "")
			time.Sleep(15 * time.Second)
			l.Leave()
			synctest.Wait()
		}
		time.Sleep(time.Hour)
		for name, want := range map[string]bool{"a": true, "b": false} {
			log, _ := s.node.Inspect(s.t.Context(), agree.CursorLog+name)
			if isKept := log.Ring != nil; isKept != want {
				t.Errorf("the cursor log of %s is kept: %v, want %v", name, isKept, want)
			}
		}
		if r := s.recordedSilence(); r.Silence != 30_060 { // each visit began replayQuiet before its response
			t.Errorf("after two visits the record is %+v", r)
		}
	})
}

func TestEchoDoesNotUnmarkAFrozenTopic(t *testing.T) {
	const feeds = `feeds: [{template: "http://o/{topic}", event_key: "{k}", updates: merge, event_timeout: 100s, idle_timeout: 1h}]`
	const echo = "id: 2\ndata: {\"k\":1,\"echo\":1}\n\n"
	playRestart(t, feeds, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Send(goals(1, 2))
		l.wantDownAfter(100 * time.Second)
		s.origin.dropRequests()
		s.reloadSources()
		s.origin.WantRequest("2").Open().Send(echo)
		l.Want(goalLine(1), goalLine(2), `* {"k":1,"n":2,"echo":1}`)
		time.Sleep(time.Second)
		l.WantSources()
	}, func(s *stage) {
		s.wantFirstState("00:01:40", func() { s.origin.WantRequest("2").Open() })
	})
}

func TestFeedWithoutEventsKeepsItsMark(t *testing.T) {
	playRestart(t, `feeds: [{url: "http://o/", topic: t, event_timeout: 100s, idle_timeout: 1h}]`, func(s *stage) {
		l, _ := s.openFor("t", "")
		l.wantDownAfter(100 * time.Second)
	}, func(s *stage) {
		l, _ := s.openFor("t", "")
		time.Sleep(time.Minute)
		l.WantSources(`"down","since":"2000-01-01T00:01:40Z"`)
	})
}

// A lateCursors is a cluster in which the cursor logs are late.
type lateCursors struct {
	cursorNode
	until time.Time
}

func (n lateCursors) Inspect(ctx context.Context, log string) (agree.Inspection, error) {
	if time.Now().Before(n.until) {
		return agree.Inspection{}, nil
	}
	return n.cursorNode.Inspect(ctx, log)
}

func (s *stage) delayCursorLogs(by time.Duration) {
	s.feeds.templates.cursors = lateCursors{s.node, time.Now().Add(by)}
}

func TestNewTopicDoesNotWaitForALateRecord(t *testing.T) {
	play(t, quietTemplate, func(s *stage) {
		s.delayCursorLogs(time.Hour)
		began := time.Now()
		s.wantFirstState("", func() { s.origin.WantRequest("").Open().Events(1, 1) })
		s.openFor("quiet", "")
		if took := time.Since(began); took > outageTick/2+lateLoadPatience+2*replayQuiet+10*time.Millisecond {
			t.Errorf("two new topics took %v", took)
		}
	})
}

func TestLateRecordMarksOnlyATopicWithoutEvents(t *testing.T) {
	for events, want := range [][]string{{"down"}, nil} {
		playRestart(t, quietTemplate, func(s *stage) {
			l, _ := s.openFor("t", "")
			l.wantDownAfter(100 * time.Second)
		}, func(s *stage) {
			s.delayCursorLogs(time.Second)
			l, p := s.openFor("t", "")
			p.Events(1, events)
			time.Sleep(time.Minute)
			l.WantSources(want...)
			isVoid := s.recordedSilence().LastEvent != 0
			if isVoid != (events > 0) {
				t.Errorf("after %d events the record is %+v", events, s.recordedSilence())
			}
		})
	}
}

func (s *stage) recordedSilence() silenceRecord {
	log := newCursorLog(s.node, "t", s.feeds.templates.eventless)
	defer log.close()
	body, _ := log.newest(s.t.Context(), silenceRecordKey)
	r, _ := parseSilenceRecord(body)
	return r
}

// afterOneVisit tells a story of the topic t, which had a viewer for 45 s after its event, an hour ago.
func afterOneVisit(t *testing.T, feeds string, tell func(s *stage)) {
	play(t, feeds, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Send(goals(1, 1))
		time.Sleep(45 * time.Second)
		l.Leave()
		time.Sleep(time.Hour)
		s.reloadSources()
		tell(s)
	})
}

func TestUnreadableRecordCountsAllTime(t *testing.T) {
	mapped := strings.Replace(quietTemplate, "idle_", `event_key: "{k}", idle_`, 1)
	for feeds, c := range map[string]struct {
		wait   time.Duration
		resume string
	}{quietTemplate: {silenceLoadTimeout, "1"}, mapped: {logTimeout, ""}} {
		afterOneVisit(t, feeds, func(s *stage) {
			s.delayCursorLogs(time.Hour)
			began := time.Now()
			asked := s.Ask("t", "")
			s.origin.WantRequest(c.resume).Open()
			if waited := time.Since(began); waited != c.wait {
				t.Errorf("the pull waited for %v, want %v", waited, c.wait)
			}
			l := <-asked
			time.Sleep(time.Minute)
			l.WantSources("down")
			l.Leave()
			time.Sleep(time.Minute)
			if r := s.recordedSilence(); r.Silence != 45_000 {
				t.Errorf("the guess has replaced the record: %+v", r)
			}
		})
	}
}

func TestUnreadableRecordKeepsTheMarkOfATopicWithoutEvents(t *testing.T) {
	play(t, quietTemplate, func(s *stage) {
		l, _ := s.openFor("t", "")
		l.wantDownAfter(100 * time.Second)
		s.origin.dropRequests()
		s.delayCursorLogs(time.Hour)
		s.feeds.templates.mu.Lock()
		s.feeds.templates.viewing.since["t"] = time.Now() // as if the earlier viewers were at a relay that has died
		s.feeds.templates.mu.Unlock()
		s.reloadSources()
		s.origin.WantRequest("").Open()
		time.Sleep(time.Minute)
		l.WantSources()
	})
}

func TestPullThatStopsDuringTheLoadLeavesNoMark(t *testing.T) {
	afterOneVisit(t, quietTemplate, func(s *stage) {
		s.delayCursorLogs(time.Second)
		asked := s.Ask("t", "1")
		time.Sleep(time.Second / 2)
		s.reloadSources()
		s.origin.WantRequest("1").Open()
		(<-asked).wantDownAfter(55 * time.Second)
	})
}

func TestViewerWhoLeavesDuringTheLoadAddsNoSilence(t *testing.T) {
	afterOneVisit(t, quietTemplate, func(s *stage) {
		s.delayCursorLogs(time.Second)
		s.feeds.templates.Wanted("t", "other", "", false)
		time.Sleep(time.Second / 2)
		s.feeds.templates.Unwanted("t", "other")
		s.origin.WantRequest("1").Open()
		time.Sleep(time.Hour)
		l, _ := s.resumeT()
		l.wantDownAfter(55 * time.Second)
	})
}

func TestMarkOfAnOlderReleaseIsTakenOver(t *testing.T) {
	play(t, strings.Replace(quietTemplate, "{template", "{name: f, template", 1), func(s *stage) {
		l, p := s.openFor("t", "")
		p.Events(1, 1)
		synctest.Wait()
		l.Leave()
		time.Sleep(time.Hour)
		s.reloadSources()
		s.feeds.outages.accept([]report{{scope{"f", "t"}, time.Now().Add(-time.Minute).UnixMilli()}})
		l, _ = s.resumeT()
		time.Sleep(time.Minute)
		l.WantSources(`"down","since":"2000-01-01T00:59:00Z"`)
	})
}
