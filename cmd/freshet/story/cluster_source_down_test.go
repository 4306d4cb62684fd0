package story

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/catalog"
)

func withEventTimeout(patterns ...string) func(*config.Config) {
	return func(c *config.Config) {
		var rules config.Rules
		for _, pattern := range patterns {
			rules = append(rules, config.Rule{Match: pattern, EventTimeout: new(30 * time.Second)})
		}
		c.Topics.Rules = &rules
	}
}

func (s adminView) listedDown() (topics []string) {
	s.t.Helper()
	var page catalog.Page
	if !s.ask("/topics", &page) {
		s.t.Fatalf("%s does not list its topics", s.name)
	}
	for _, row := range page.Topics {
		if row.Down {
			topics = append(topics, row.Topic)
		}
	}
	return topics
}

// wantDown wants each relay to list just these topics as down, and the viewers to have been told the same.
func (s *clusterStage) wantDown(viewers map[string]recording, want ...string) {
	s.t.Helper()
	for _, m := range s.running() {
		if got := m.listedDown(); !slices.Equal(got, want) {
			s.t.Errorf("%s lists %q as down, want %q", m.name, got, want)
		}
	}
	for topic, viewer := range viewers {
		marks := viewer.tally().marks
		isTold := len(marks) > 0 && marks[len(marks)-1] == "down"
		if isTold != slices.Contains(want, topic) {
			s.t.Errorf("the viewer of %s was told %q, while %q are down", topic, marks, want)
		}
	}
}

func (s *clusterStage) wantDownGauges(down, quiet float64) {
	s.t.Helper()
	gotDown, gotQuiet := s.sum("freshet_relay_down_topics"), s.sum("freshet_relay_quiet_topics")
	if gotDown != down || gotQuiet != quiet {
		s.t.Errorf("the gauges have %v down and %v quiet topics, want %v and %v", gotDown, gotQuiet, down, quiet)
	}
}

func recordStreams(t *testing.T, at *member, topics ...string) map[string]recording {
	viewers := map[string]recording{}
	for _, topic := range topics {
		viewers[topic] = recordStream(t, at, topic)
	}
	return viewers
}

func TestOperatorSeesDeadPublisher(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := newClusterStage(t, 3, withEventTimeout("s/*", "own/*"), func(c *config.Config) {
			c.Views = []config.View{{Match: "s/a", Prefix: "heir/"}, {Match: "s/a", Prefix: "own/"}}
		})
		for _, topic := range []string{"s/a", "s/unwatched", "s/ended", "timeless"} {
			s.member("r1").exchange("POST", "/events/"+topic+"?key=k", "1")
		}
		owner, standby := s.owner("s/a")
		third := s.others(owner, standby)[0]
		viewers := recordStreams(t, third, "s/a", "s/empty", "s/ended", "timeless", "heir/s/a", "own/s/a")
		third.exchange("DELETE", "/events/s/ended", "")
		time.Sleep(25 * time.Second)
		s.wantDown(viewers)
		s.wantDownGauges(0, 0)

		time.Sleep(10 * time.Second)
		s.wantDown(viewers, "heir/s/a", "own/s/a", "s/a", "s/unwatched")
		s.wantDownGauges(3, 2)

		owner.kill()
		time.Sleep(time.Minute)
		s.wantDown(viewers, "heir/s/a", "own/s/a", "s/a", "s/unwatched")
		s.wantDownGauges(3, 2)

		third.exchange("POST", "/events/s/a?key=k", "2")
		time.Sleep(3 * time.Second)
		s.wantDown(viewers, "s/unwatched")
		s.wantDownGauges(0, 0)
	})
}

func TestOperatorSeesWhatPollsAreTold(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := newClusterStage(t, 3, withEventTimeout("a"))
		publish := func() { s.member("r1").exchange("POST", "/events/a?key=k", "1") }
		poll := func() {
			for _, m := range s.running() {
				m.exchange("GET", "/events/a?from=state&format=json", "")
			}
		}
		publish()
		time.Sleep(time.Minute)
		poll()
		time.Sleep(20 * time.Second)
		s.wantDownGauges(3, 3)
		time.Sleep(time.Minute)
		s.wantDownGauges(0, 0)

		poll()
		for range 20 { // the copies that the polls leave behind must not look quiet
			publish()
			time.Sleep(5 * time.Second)
			s.wantDown(nil)
			s.wantDownGauges(0, 0)
		}
	})
}

func TestOperatorSeesDownFeedAsNotQuiet(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		o := newPickyOrigin(t)
		template := fmt.Sprintf("template: %q, prefix: lazy/", o.url+"/{name}")
		s := newStageFromR1(t, o.feeds(o.settings("ws"), template), withEventTimeout("ws", "lazy/*", "own/*"), func(c *config.Config) {
			c.Views = []config.View{{Match: "ws", Prefix: "own/"}}
		})
		viewers := recordStreams(t, s.member("r3"), "ws", "own/ws", "lazy/sse")
		time.Sleep(time.Minute)
		s.wantDown(viewers)

		o.treat(answering(http.StatusServiceUnavailable), threeRelays...)
		time.Sleep(time.Minute)
		s.wantDown(viewers, "lazy/sse", "own/ws", "ws")
		s.wantDownGauges(3, 0)

		o.treat(nil, threeRelays...)
		time.Sleep(time.Minute)
		s.wantDown(viewers)
		s.wantDownGauges(0, 0)
	})
}

func TestOperatorSeesDeadPublisherAfterRestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		s := newClusterStage(t, 1, withEventTimeout("s/*"), func(c *config.Config) { c.History.Dir = dir })
		m := s.member("r1")
		m.exchange("POST", "/events/s/a?key=k", "1")
		m.exchange("POST", "/events/s/ended?end=true", "1")
		m.leave()
		time.Sleep(time.Minute)
		m.restart()
		s.wantDown(nil, "s/a")
		viewers := recordStreams(t, m, "s/a")
		time.Sleep(time.Second)
		s.wantDown(viewers, "s/a")
		s.wantDownGauges(1, 1)
	})
}

func TestOperatorSeesQuietTopicsInTheLog(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		log := child.NewTranscript()
		m := newClusterStage(t, 0).add("r1", withEventTimeout("s/*"))
		m.url = m.launch(log)
		time.Sleep(10 * time.Second)
		wantLines := func(want int) {
			t.Helper()
			if got := strings.Count(log.String(), "topic went quiet"); got != want {
				t.Fatalf("%d warnings, want %d:\n%s", got, want, log)
			}
		}
		for outage := range 2 {
			m.exchange("POST", "/events/s/polled", "1")
			time.Sleep(time.Minute)
			wantLines(outage)
			for range 3 {
				m.exchange("GET", "/events/s/polled?from=oldest&format=json", "")
			}
			wantLines(outage + 1)
		}
		for i := range 50 {
			m.exchange("POST", fmt.Sprint("/events/s/", i), "1")
			recordStream(t, m, fmt.Sprint("s/", i))
		}
		time.Sleep(5 * time.Minute)
		wantLines(2 + 10)
	})
}
