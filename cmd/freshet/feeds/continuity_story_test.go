package feeds

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/cmd/freshet/config"
	"freshet/origin"
)

// reloadSources replaces the only feed's Source by an equal one, which remembers nothing.
func (s *stage) reloadSources() {
	s.t.Helper()
	before := s.feeds.configured.Load()
	for old, made := range before.settings {
		made.feed.Headers = map[string]string{"X-Reloaded": fmt.Sprint(time.Now())}
		after, err := s.feeds.configure([]config.Feed{made.feed})
		if err != nil {
			s.t.Fatal(err)
		}
		for source := range after.settings {
			source.Client = old.Client
		}
		if err := s.feeds.connect(after, before); err != nil {
			s.t.Fatal(err)
		}
		s.feeds.use(after)
	}
}

// openFor connects the pull of a topic, which a template makes only for the viewer.
func (s *stage) openFor(topic, id string) (*listener, *pulled) {
	s.t.Helper()
	asked := s.Ask(topic, "")
	p := s.origin.WantRequest(id).Open()
	return <-asked, p
}

// forEachSuccessor tells a story of the topic t, in which replace lets another pull continue.
func forEachSuccessor(t *testing.T, settings string, tell func(s *stage, replace func())) {
	for kind, feed := range map[string]string{"steady": `url: "http://o/", topic: t`, "template": `template: "http://o/{topic}"`} {
		for how, replace := range map[string]func(*stage){"failover": func(s *stage) { s.replacePull("t") }, "reload": (*stage).reloadSources} {
			t.Run(kind+" "+how, func(t *testing.T) {
				play(t, "feeds: [{name: f, "+feed+", "+settings+"}]", func(s *stage) { tell(s, func() { replace(s) }) })
			})
		}
	}
}

func TestSuccessorKnowsOfTheFirstConnection(t *testing.T) {
	forEachSuccessor(t, "", func(s *stage, replace func()) {
		l, _ := s.openFor("t", "")
		synctest.Wait()
		replace()
		s.origin.WantRequest("").Open().Events(2, 2)
		l.Want(anyGap, "2 2")
	})
}

func TestSuccessorKnowsWhetherIDsCount(t *testing.T) {
	for first, gaps := range map[int]float64{3: 1, 1: 0} {
		forEachSuccessor(t, "", func(s *stage, replace func()) {
			_, p := s.openFor("t", "")
			p.Events(first, first).Events(4, 30)
			time.Sleep(time.Second)
			replace()
			s.origin.WantRequest("30").Open().Events(35, 35)
			s.WantCounted(map[string]float64{"gaps_total": gaps})
		})
	}
}

func TestEventTimeoutOutlastsAPull(t *testing.T) {
	forEachSuccessor(t, "event_timeout: 1m, idle_timeout: 1h", func(s *stage, replace func()) {
		l, p := s.openFor("t", "")
		p.Events(1, 1)
		time.Sleep(50 * time.Second)
		replace()
		s.origin.WantRequest("1").Open()
		time.Sleep(19 * time.Second)
		l.WantSources()
		time.Sleep(2 * time.Second)
		l.WantSources("down")

		replace()
		p = s.origin.WantRequest("1").Open()
		time.Sleep(30 * time.Second)
		l.WantSources()
		p.Events(2, 2)
		time.Sleep(time.Second)
		l.WantSources(`"up"`)
	})
}

func TestRepeatsDoNotUnmarkAFrozenFeed(t *testing.T) {
	const first, second = "id: 1\ndata: {\"k\":1}\n\n", "id: 2\ndata: {\"k\":2}\n\n"
	for name, repeats := range map[string]string{"the last event": second, "all events": first + second} {
		t.Run(name, func(t *testing.T) {
			play(t, `feeds: [{name: f, url: "http://o/", topic: t, event_key: "{k}", event_timeout: 1m, idle_timeout: 1h}]`, func(s *stage) {
				l, p := s.openFor("t", "")
				p.Send(first + second)
				s.origin.WantRequest("2").Open().Send(repeats)
				time.Sleep(15 * time.Second)
				l.WantSources("down")

				s.reloadSources()
				p = s.origin.WantRequest("2").Open().Send(repeats)
				time.Sleep(time.Second)
				l.WantSources()
				p.Send("id: 3\ndata: {\"k\":2}\n\n")
				time.Sleep(time.Second)
				l.WantSources(`"up"`)
			})
		})
	}
}

func TestEventTimeoutRestsWithoutViewers(t *testing.T) {
	play(t, `feeds: [{template: "http://o/{topic}", event_timeout: 20s, idle_timeout: 1h}]`, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Events(1, 1)
		time.Sleep(5 * time.Second)
		l.Leave()
		time.Sleep(time.Hour)
		l, _ = s.openFor("t", "1")
		time.Sleep(5 * time.Second)
		s.reloadSources()
		s.origin.WantRequest("1").Open()
		time.Sleep(19 * time.Second)
		l.WantSources()
		time.Sleep(7 * time.Second)
		l.WantSources("down")
	})
}

func TestSecondLossReachesTopicsWithViewers(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: "m/{t}"}]`, func(s *stage) {
		s.Post("m/posted", "", "x")
		for _, topic := range []string{"watched", "empty", "posted"} {
			s.Listen("m/"+topic, "")
		}
		s.origin.WantRequest("").Open().Item("watched").Item("unwatched").Cut()
		s.origin.WantRequest("").Open().Cut()
		p := s.origin.WantRequest("").Open()
		time.Sleep(5 * time.Second)
		for range 50 {
			p.Send("event: freshet.gap\ndata:\n\n")
		}
		time.Sleep(5 * time.Second)
		for topic, want := range map[string]string{"watched": "eGGGG", "empty": "GGGG", "unwatched": "eG", "posted": "e"} {
			s.WantLog("m/"+topic, want)
		}
	})
}

// After a partition, a topic has seen a later epoch of a feed that this relay still owns.
func TestRefusedEventIsCommittedUnderTheRenewedEpoch(t *testing.T) {
	playFeed(t, func(t *testing.T, n *puppetNode, o *puppetOrigin) {
		n.feed.charge(5)
		n.commit(t, theFeedLog, `{"claim":5}`)
		p := n.openFirst(t, o)
		go p.w.Write([]byte("data: goal\n\n")) // if that fails, the commit does not come
		n.next(t, "t", "goal").answer <- cluster.ErrStale
		time.Sleep(time.Second)
		n.feed.renew(8)
		n.feed.charge(8)
		if c := n.commit(t, "t", "goal"); c.mark.Epoch != 8 {
			t.Errorf("it comes again as %+v", c.mark)
		}
		p.WantClosed(false)
	})
	playTemplate(t, func(t *testing.T, c *templates, n *puppetOwner, o *puppetOrigin) {
		c.charge("live/a", 5)
		c.Wanted("live/a", "r2", "", false)
		p := o.WantRequest("").Open()
		n.fail = cluster.ErrStale
		p.Send("data: goal\n\n")
		<-n.marks
		c.renew("live/a", 8)
		c.charge("live/a", 8)
		if mark := <-n.marks; mark.Epoch != 8 {
			t.Errorf("it comes again as %+v", mark)
		}
		p.WantClosed(false)
	})
}

func TestSourceKnowsWhetherRetryIsSet(t *testing.T) {
	for settings, want := range map[string]time.Duration{"": 0, "retry: 2s": 2 * time.Second, "retry: 1s": time.Second} {
		c, err := config.Load(config.Layers{File: writeConfig(t, `feeds: [{url: "http://o/", topic: t, `+settings+"}]")})
		if err != nil {
			t.Fatal(err)
		}
		var source *origin.Source
		if source, _, err = newSource(c.Feeds[0], nil); err != nil || source.Retry != want {
			t.Errorf("with %q, Retry is %v, want %v; %v", settings, source.Retry, want, err)
		}
	}
}
