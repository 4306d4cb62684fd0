package feeds

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/relay"
	"freshet/ringbuf"
)

const mappedTemplate = `feeds: [{name: f, template: "http://o/{topic}", event_key: "{k}", idle_timeout: 1h}]`

// goals returns the origin's messages with these ids.
func goals(from, to int) string {
	var text strings.Builder
	for n := from; n <= to; n++ {
		fmt.Fprintf(&text, "id: %d\ndata: {\"k\":1,\"n\":%d}\n\n", n, n)
	}
	return text.String()
}

func goalLine(n int) string { return fmt.Sprintf(`* {"k":1,"n":%d}`, n) }

// overwriteCursor makes a record the newest for the topic t, as a former owner may.
func (s *stage) overwriteCursor(r topicRecord) {
	s.t.Helper()
	time.Sleep(2 * topicRecordPause)
	batch := []ringbuf.Submission{{Log: agree.CursorLog + "t", Entry: ringbuf.Entry{Body: r.body()}}}
	if s.node.CommitBatch(s.t.Context(), batch); batch[0].Err != nil {
		s.t.Fatal(batch[0].Err)
	}
}

func TestMappedTemplateResumesAfterAReload(t *testing.T) {
	for _, setting := range []string{`event_key: "{k}"`, `transform: '{key: "a", data: .}'`, `event_key: "{k}", updates: merge`} {
		play(t, `feeds: [{template: "http://o/{topic}", `+setting+`}]`, func(s *stage) {
			l, p := s.openFor("t", "")
			p.Send(goals(1, 1))
			l.Want(goalLine(1))
			p.Send(goals(2, 2)) // within topicRecordPause
			l.Want(goalLine(2))
			s.reloadSources()
			s.origin.WantRequest("2").Open().Send(goals(3, 3))
			l.Want(goalLine(3))
		})
	}
}

func TestMappedTemplateResumesBeforeItsFirstEvent(t *testing.T) {
	play(t, mappedTemplate, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Send("id: 7\n\n")
		l.Want()
		s.reloadSources()
		s.origin.WantRequest("7").Open().Send(goals(8, 8))
		l.Want(goalLine(8))
	})
}

func TestMappedTemplateResumesAfterARestart(t *testing.T) {
	folder := t.TempDir()
	start := func(t *testing.T) *stage {
		o := &puppetOrigin{t: t, requests: make(chan *pulled, 10_000)}
		s := newStage(t, mappedTemplate, o, relay.Config{}, func(n *cluster.Node) {
			n.History = cluster.History{Folder: folder, Flush: 100 * time.Millisecond}
		})
		s.origin = o
		return s
	}
	var seen string
	synctest.Test(t, func(t *testing.T) {
		l, p := start(t).openFor("t", "")
		p.Send(goals(1, 2))
		seen = l.LastID()
	})
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(3 * time.Minute)
		s := start(t)
		asked := s.Ask("t", seen)
		s.origin.WantRequest("2").Open().Send(goals(3, 3))
		(<-asked).Want(goalLine(3))
	})
}

func TestMappedTemplateRemembersThatIDsCount(t *testing.T) {
	play(t, mappedTemplate, func(s *stage) {
		_, p := s.openFor("t", "")
		p.Send(goals(1, 30))
		synctest.Wait()
		s.reloadSources()
		s.origin.WantRequest("30").Open().Send(goals(35, 35))
		s.WantCounted(map[string]float64{"gaps_total": 1})
	})
}

func TestLateRecordOfATemplateRepeatsNoEvent(t *testing.T) {
	play(t, mappedTemplate, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Send(goals(1, 1))
		first := l.LastID()
		p.Send(goals(2, 3))
		l.Want(goalLine(1), goalLine(2), goalLine(3))
		s.overwriteCursor(topicRecord{Feed: "f", After: first, Cursor: []byte("1")})
		s.reloadSources()
		s.origin.WantRequest("1").Open().Send(goals(2, 4))
		l.Want(goalLine(4))
	})
}

func TestUnfitRecordOfATemplateBringsAGap(t *testing.T) {
	const feeds = `feeds: [{name: f, template: "http://o/{topic}", event_key: "{k}", snapshot: all}]`
	for name, c := range map[string]struct{ feed, after, next string }{
		"of another feed":   {feed: "g", next: goals(2, 2)},
		"of a former topic": {feed: "f", after: "1-1", next: goals(2, 2)},
		"before a snapshot": {feed: "f", next: "event: all\n" + goals(2, 2)},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, feeds, func(s *stage) {
				asked := s.Ask("t", "")
				p := s.origin.WantRequest("").Open().Send("event: all\n" + goals(1, 1))
				l := <-asked
				r := topicRecord{Feed: c.feed, After: c.after, Cursor: []byte("1")}
				if r.After == "" {
					synctest.Wait()
					r.After, _ = s.relay.Topics().Newest("t")
				}
				p.Send(c.next)
				s.overwriteCursor(r)
				s.reloadSources()
				s.origin.WantRequest("").Open()
				s.WantCounted(map[string]float64{"gaps_total": 1})
				l.Leave()
			})
		})
	}
}

// After a rollback, an older release has reported a gap, and pulled on without records.
func TestRecordOfATemplateCountsUntilAnEventFollowsAGap(t *testing.T) {
	for next, resumesAfter := range map[string]string{"": "1", goals(5, 5): ""} {
		play(t, mappedTemplate, func(s *stage) {
			l, p := s.openFor("t", "")
			p.Send(goals(1, 1))
			first := l.LastID()
			p.Send("event: freshet.gap\ndata: {}\n\n" + next)
			s.overwriteCursor(topicRecord{Feed: "f", After: first, Cursor: []byte("1")})
			s.reloadSources()
			s.origin.WantRequest(resumesAfter).Open()
		})
	}
}

func TestTopicWithoutAnIDHasNoCursorLog(t *testing.T) {
	play(t, mappedTemplate, func(s *stage) {
		_, p := s.openFor("t", "")
		p.Send("data: {\"k\":1}\n\n")
		time.Sleep(time.Minute)
		if in, err := s.node.Inspect(s.t.Context(), agree.CursorLog+"t"); err != nil || in.Ring != nil {
			t.Errorf("the cursor log is %+v, %v", in, err)
		}
	})
}

func TestTopicRecordKeepsItsFormat(t *testing.T) {
	fixture, err := os.ReadFile("testdata/cursor_template.sse")
	if err != nil {
		t.Fatal(err)
	}
	want := topicRecord{Feed: "scores", After: "1b2c3d-7", Cursor: []byte("42"), Numbering: "16"}
	if got, ok := parseTopicRecord(fixture); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("the fixture reads as %+v, want %+v", got, want)
	}
	if written := want.body(); string(written) != string(fixture) {
		t.Errorf("it is written as %s", written)
	}
}

func FuzzParseTopicRecord(f *testing.F) {
	f.Add((&topicRecord{Feed: "f", Cursor: []byte("1\n")}).body())
	f.Fuzz(func(t *testing.T, body []byte) {
		r, ok := parseTopicRecord(body)
		if !ok {
			return
		}
		if again, ok := parseTopicRecord(r.body()); !ok || string(again.body()) != string(r.body()) {
			t.Errorf("%+v reads back as %+v", r, again)
		}
	})
}

const plainTemplate = `feeds: [{name: f, template: "http://o/{topic}", idle_timeout: 1h}]`

func TestTemplateResumesAfterABareID(t *testing.T) {
	for how, replace := range map[string]func(*stage){"failover": func(s *stage) { s.replacePull("t") }, "reload": (*stage).reloadSources} {
		t.Run(how, func(t *testing.T) {
			play(t, plainTemplate, func(s *stage) {
				l, p := s.openFor("t", "")
				p.Send("id: 0\n\n")
				time.Sleep(2 * topicRecordPause)
				replace(s)
				s.origin.WantRequest("0").Open().Events(1, 1)
				l.Want("1 1")
				time.Sleep(time.Second)
				replace(s)
				s.origin.WantRequest("1").Open()
				s.WantCounted(map[string]float64{"gaps_total": 0})
			})
		})
	}
}

func TestBareIDAfterAGapOutlastsARestart(t *testing.T) {
	playRestart(t, plainTemplate, func(s *stage) {
		_, p := s.openFor("t", "")
		p.Send("event: freshet.gap\ndata: {}\n\nid: 0\n\n") // the gap keeps the topic
		time.Sleep(2 * topicRecordPause)
	}, func(s *stage) {
		s.openFor("t", "0")
		s.WantCounted(map[string]float64{"gaps_total": 0})
	})
}

// countRecords returns how many records were written to a topic's cursor log.
func (s *stage) countRecords(topic string) uint64 {
	log, _ := s.node.Inspect(s.t.Context(), agree.CursorLog+topic)
	if log.Ring == nil {
		return 0
	}
	return log.Ring.Head().Seq
}

func TestFewBareIDsAreRecorded(t *testing.T) {
	play(t, quietTemplate, func(s *stage) {
		s.feeds.templates.eventless.AllowN(time.Now(), eventlessPerDay-2)
		s.feeds.templates.eventless.SetLimit(1e-9) // no turn comes back
		for _, c := range []struct {
			topic  string
			events int
			isKept bool
		}{{"lively", 1, false}, {"a", 0, true}, {"a", 0, true}, {"b", 0, true}, {"c", 0, false}} {
			asked := s.Ask(c.topic, "")
			p := (<-s.origin.requests).Open().Send("id: 0\n\n")
			l := <-asked
			p.Events(1, c.events)
			time.Sleep(5 * time.Second)
			if isKept := s.countRecords(c.topic) > 0; isKept != c.isKept {
				t.Errorf("the id of %s is recorded: %v, want %v", c.topic, isKept, c.isKept)
			}
			time.Sleep(10 * time.Second) // a silence record takes no second turn
			l.Leave()
			time.Sleep(time.Minute)
		}
	})
}

func TestFewEmptyTopicsOfAMappedTemplateAreRecorded(t *testing.T) {
	play(t, mappedTemplate, func(s *stage) {
		s.feeds.templates.eventless.AllowN(time.Now(), eventlessPerDay-1)
		s.feeds.templates.eventless.SetLimit(1e-9) // no turn comes back
		for _, c := range []struct {
			topic, events string
			isKept        bool
		}{{"lively", goals(1, 1), true}, {"a", ":\n", true}, {"b", ":\n", false}, {"c", goals(1, 1), true}} {
			asked := s.Ask(c.topic, "")
			p := s.origin.WantRequest("").Open().Send("id: 0\n\n")
			l := <-asked
			p.Send(c.events)
			time.Sleep(5 * time.Second)
			l.leaveUntilClosed(p)
			if isKept := s.countRecords(c.topic) > 0; isKept != c.isKept {
				t.Errorf("the id of %s is recorded: %v, want %v", c.topic, isKept, c.isKept)
			}
		}
	})
}

func TestFirstEventAfterAGreetingIsRecordedAtOnce(t *testing.T) {
	play(t, mappedTemplate, func(s *stage) {
		asked := s.Ask("t", "")
		p := s.origin.WantRequest("").Open().Send("id: 0\n\n")
		<-asked
		p.Send(goals(1, 1))
		time.Sleep(time.Millisecond)
		if n := s.countRecords("t"); n != 1 {
			t.Errorf("the cursor log has %d records, want 1", n)
		}
	})
}
