package feeds

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/origin"
	"freshet/relay"
	"freshet/ringbuf"
)

// A puppetOwner is a cluster as the owner of a template's topics sees it, and as a relay that wants one.
type puppetOwner struct {
	t     *testing.T
	said  chan string // what is said to others: "topic relay status", "want topic id"
	marks chan agree.FeedMark
	fail  error // of the next event
}

func (n *puppetOwner) Feed(_ context.Context, _ string, mark agree.FeedMark, _ agree.Kind, events ...ringbuf.Entry) (string, error) {
	n.marks <- mark
	err := n.fail
	n.fail = nil
	return events[0].ID, err
}

func (n *puppetOwner) End(_ context.Context, topic string) error {
	n.said <- "end " + topic
	return nil
}
func (n *puppetOwner) Want(topic, id string)        { n.said <- "want " + topic + " " + id }
func (n *puppetOwner) Unwant(topic string)          { n.said <- "unwant " + topic }
func (n *puppetOwner) SetOriginID(topic, id string) { n.said <- "recall " + topic + " " + id }
func (n *puppetOwner) Sourced(topic, to string, status int) {
	n.said <- fmt.Sprint(topic, " ", to, " ", status)
}

// WantSaid wants these to have been said, and nothing else.
func (n *puppetOwner) WantSaid(want ...string) {
	n.t.Helper()
	synctest.Wait()
	var got []string
	for len(n.said) > 0 {
		got = append(got, <-n.said)
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		n.t.Errorf("said %q, want %q", got, want)
	}
}

// emptyCursors is a cluster whose cursor logs stay empty.
type emptyCursors struct{}

func (emptyCursors) Hold(string) *cluster.Hold                         { return nil }
func (emptyCursors) CommitBatch(context.Context, []ringbuf.Submission) {}
func (emptyCursors) Inspect(context.Context, string) (agree.Inspection, error) {
	return agree.Inspection{Ring: ringbuf.New(ringbuf.Limits{}, ringbuf.Position{Epoch: 1})}, nil
}

// playTemplate tells a story of topics below live/.
func playTemplate(t *testing.T, tell func(t *testing.T, c *templates, n *puppetOwner, o *puppetOrigin)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r, err := relay.New(relay.Config{Logs: cluster.New("alone", nil)})
		if err != nil {
			t.Fatal(err)
		}
		o := &puppetOrigin{t: t, requests: make(chan *pulled, 100)}
		n := &puppetOwner{t: t, said: make(chan string, 1000), marks: make(chan agree.FeedMark, 100)}
		source := &origin.Source{
			Template: "http://origin.test/{topic}", Prefix: "live/", Client: &http.Client{Transport: o}, IdleTimeout: 100 * time.Hour,
			Logger: slog.New(slog.DiscardHandler),
		}
		all := &Feeds{metrics: newMetrics(nil), log: slog.New(slog.DiscardHandler)}
		all.configured.Store(&configured{templates: []*origin.Source{source}})
		c := newTemplates(all)
		c.join(n, r)
		c.cursors = emptyCursors{}
		if err := c.connect(source); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		over := make(chan struct{})
		go func() {
			defer close(over)
			c.run(ctx)
		}()
		synctest.Wait()
		tell(t, c, n, o)
		stop()
		<-over
	})
}

// A topic is pulled from when somebody wants it until everybody has taken that back, or has not said so for long.
func TestClusterTemplateLease(t *testing.T) {
	playTemplate(t, func(t *testing.T, c *templates, n *puppetOwner, o *puppetOrigin) {
		c.Wanted("live/a", "r2", "7", false) // it is not this relay's
		c.Wanted("news", "r2", "", false)    // no template has it
		n.WantSaid(fmt.Sprint("news r2 ", cluster.SourceNone))
		o.WantNone(time.Minute)

		c.charge("live/a", 5)
		c.Wanted("live/a", "r2", "7", false)
		n.WantSaid("recall live/a 7")
		c.Wanted("live/a", "r3", "9", false)
		p := o.WantRequest("7").Open()
		time.Sleep(replayQuiet)
		n.WantSaid("live/a r2 0", "live/a r3 0")
		p.Events(8, 8)
		if mark := <-n.marks; mark != (agree.FeedMark{Name: "live/a", Epoch: 5, Pull: 1}) {
			t.Errorf("events come as %+v", mark)
		}
		for range 10 {
			time.Sleep(10 * time.Second)
			c.Wanted("live/a", "r3", "9", true)
			n.WantSaid("live/a r3 0")
		}
		p.WantClosed(false)
		time.Sleep(39 * time.Second)
		p.WantClosed(false)
		time.Sleep(2 * time.Second) // r3 has died
		p.WantClosed(false)
		time.Sleep(30 * time.Second)
		p.WantClosed(true)

		c.Wanted("live/a", "r2", "8", false)
		p = o.WantRequest("8").Open()
		time.Sleep(replayQuiet)
		n.WantSaid("recall live/a 8", "live/a r2 0") // this test's log is always empty
		c.Unwanted("live/a", "r2")
		synctest.Wait()
		p.WantClosed(true)
		if len(c.topics) != 0 {
			t.Errorf("%d topics are remembered", len(c.topics))
		}
	})
}

// The origin's last word goes to all who wait, and to who asks later: unless that one has just begun to.
func TestClusterTemplateLastWord(t *testing.T) {
	playTemplate(t, func(t *testing.T, c *templates, n *puppetOwner, o *puppetOrigin) {
		c.charge("live/a", 5)
		c.Wanted("live/a", "r2", "", false)
		c.Wanted("live/a", "r3", "", false)
		o.WantRequest("").Status(404)
		n.WantSaid("live/a r2 404", "live/a r3 404")
		c.Wanted("live/a", "r3", "", true)
		n.WantSaid("live/a r3 404")
		time.Sleep(6 * time.Second) // for five the origin is not asked again
		c.Wanted("live/a", "r3", "", true)
		n.WantSaid("live/a r3 404")
		o.WantNone(time.Second)
		c.Wanted("live/a", "r4", "", false)
		o.WantRequest("").Open()
		time.Sleep(replayQuiet)
		n.WantSaid("live/a r4 0")
		c.Wanted("live/a", "r3", "", false)
		n.WantSaid("live/a r3 0")
	})
	playTemplate(t, func(t *testing.T, c *templates, n *puppetOwner, o *puppetOrigin) {
		c.charge("live/a", 5)
		c.Wanted("live/a", "r2", "", false)
		o.WantRequest("").Status(204)
		n.WantSaid("end live/a", "live/a r2 204")
	})
}

// A topic goes on under a new charge; with another owner it does not, and what it was open for is not taken back.
func TestClusterTemplateCharges(t *testing.T) {
	playTemplate(t, func(t *testing.T, c *templates, n *puppetOwner, o *puppetOrigin) {
		c.charge("live/a", 5)
		c.Wanted("live/a", "r2", "", true) // it was open with the owner before
		n.WantSaid("live/a r2 0")
		o.WantRequest("").Status(404) // so this is not the last word
		p := o.WantRequest("").Open()
		<-n.marks // a gap, since the owner before has left no id
		synctest.Wait()
		n.fail = cluster.ErrStale
		p.Send("id: 1\ndata: 1\n\n")
		time.Sleep(renewalTimeout)
		p.WantClosed(true)
		o.WantNone(5 * time.Second)
		c.charge("live/a", 0)
		c.charge("live/a", 8)
		<-n.marks
		p = o.WantRequest("").Open().Events(1, 1)
		if mark := <-n.marks; mark.Epoch != 8 {
			t.Errorf("events come as %+v", mark)
		}
		c.charge("live/a", 0)
		synctest.Wait()
		p.WantClosed(true)
		c.Wanted("live/a", "r2", "", true)
		o.WantNone(time.Hour)
		n.WantSaid()
	})
}

// The owner tells the relays that it serves at once when a reload removes the template.
func TestClusterTemplateRemovedAtOwner(t *testing.T) {
	playTemplate(t, func(t *testing.T, c *templates, n *puppetOwner, o *puppetOrigin) {
		c.charge("live/a", 5)
		c.Wanted("live/a", "r2", "", true)
		o.WantRequest("").Open()
		n.WantSaid(fmt.Sprint("live/a r2 ", cluster.SourceOpen))
		c.feeds.configured.Store(&configured{})
		c.reconsider()
		n.WantSaid(fmt.Sprint("live/a r2 ", cluster.SourceNone))
	})
}

// A relay wants a topic from an owner without the template for as long as it has the template itself.
func TestClusterTemplateUnknownToOwner(t *testing.T) {
	playTemplate(t, func(t *testing.T, c *templates, n *puppetOwner, _ *puppetOrigin) {
		done := make(chan error, 1)
		go func() { done <- c.Follow(t.Context(), "live/a", netip.Addr{}, "7", func() { t.Error("opened") }) }()
		n.WantSaid("want live/a 7")
		c.Sourced("live/a", cluster.SourceNone)
		n.WantSaid()
		c.feeds.configured.Store(&configured{})
		c.reconsider()
		n.WantSaid("unwant live/a")
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestRemovedTemplateLeavesNoMark(t *testing.T) {
	play(t, `feeds: [{template: "http://o/{topic}"}]`, func(s *stage) {
		l, _ := s.openFor("t", "")
		wantReports := func(want int) {
			s.t.Helper()
			synctest.Wait()
			l.mu.Lock()
			defer l.mu.Unlock()
			if len(l.sources) != want {
				s.t.Errorf("reports of the source: %q, want %d", l.sources, want)
			}
		}
		s.feeds.templates.Sourced("t", cluster.SourceNone) // the owner was reloaded first
		time.Sleep(4 * time.Second)
		wantReports(1) // down
		s.feeds.use(&configured{})
		wantReports(2) // up
		time.Sleep(time.Minute)
		wantReports(2)
	})
}

// What the owner says decides for who waits here.
func TestClusterTemplateFollow(t *testing.T) {
	playTemplate(t, func(t *testing.T, c *templates, n *puppetOwner, o *puppetOrigin) {
		opened := 0
		follow := func() (context.CancelFunc, chan error) {
			ctx, stop := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- c.Follow(ctx, "live/a", netip.Addr{}, "7", func() { opened++ }) }()
			n.WantSaid("want live/a 7")
			return stop, done
		}
		for word, want := range map[int]int{404: 404, 204: 204, 503: 503} {
			stop, done := follow()
			c.Sourced("live/a", word)
			err := <-done
			if got := relayStatus(err); got != want || opened > 0 {
				t.Errorf("the owner says %d, Follow %v", word, err)
			}
			n.WantSaid("unwant live/a")
			stop()
		}
		stop, done := follow()
		c.Sourced("live/a", cluster.SourceOpen)
		synctest.Wait()
		c.Sourced("live/a", 404) // a new owner's, perhaps
		synctest.Wait()
		if opened != 1 || len(done) > 0 {
			t.Errorf("opened %d times, returned %d times", opened, len(done))
		}
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
		n.WantSaid("unwant live/a")
		if err := c.Follow(t.Context(), "news", netip.Addr{}, "", func() {}); err != nil {
			t.Error(err)
		}
		n.WantSaid()
	})
}

// One address has its share of the topics that are pulled. Those that the origin refused count for a moment longer, but each once. So do
// those whose client did not wait for the answer.
func TestClusterTemplateShare(t *testing.T) {
	playTemplate(t, func(t *testing.T, c *templates, n *puppetOwner, o *puppetOrigin) {
		greedy, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
		follow := func(ctx context.Context, client netip.Addr, topic string) error {
			done := make(chan error, 1)
			go func() { done <- c.Follow(ctx, "live/"+topic, client, "", func() {}) }()
			synctest.Wait()
			select {
			case err := <-done:
				return err
			default:
				return nil
			}
		}
		refuse := func(client netip.Addr, topic string) {
			if err := follow(t.Context(), client, topic); err != nil {
				t.Fatal(err)
			}
			c.Sourced("live/"+topic, 404)
			synctest.Wait()
		}
		ctx, leave := context.WithCancel(t.Context())
		for i := range 99 { // a tenth of max_pulls is 100
			if err := follow(ctx, greedy, fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
		}
		refuse(greedy, "missing")
		var why *relay.Problem
		if err := follow(ctx, greedy, "x"); !errors.As(err, &why) || why.Limit != "limits.address_share" || why.Max != 100 {
			t.Errorf("who has its share hears %v", err)
		}
		for range 200 {
			refuse(other, "missing")
		}
		if err := follow(ctx, other, "x"); err != nil {
			t.Errorf("another hears %v", err)
		}
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if err := follow(ctx, greedy, "y"); err != nil {
			t.Errorf("after miss_for: %v", err)
		}
		leave()
		synctest.Wait()
		if err := follow(t.Context(), greedy, "z"); !errors.As(err, &why) {
			t.Errorf("who leaves before the answer can ask for more at once: %v", err)
		}
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if n := c.shares[c.feeds.configured.Load().templates[0]].Taken(); n != 0 {
			t.Errorf("%d count on", n)
		}
	})
}

func relayStatus(err error) int {
	if s, ok := err.(relay.Status); ok {
		return s.HTTPStatus()
	}
	return 0
}

// The owner's own viewers are told for as long as another relay has the template.
func TestOwnerWithoutTheTemplateMarksTheTopic(t *testing.T) {
	for name, end := range map[string]func(*templates){
		"it is removed there too": func(ts *templates) { ts.Unwanted("t", "r2") },
		"that relay is gone":      func(ts *templates) { time.Sleep(ts.lease) },
		"the topic moves":         func(ts *templates) { ts.charge("t", 0) },
	} {
		play(t, `feeds: [{template: "http://o/{topic}", prefix: other/}]`, func(s *stage) {
			l := s.Listen("t", "")
			s.feeds.templates.Wanted("t", "r2", "", false)
			time.Sleep(4 * time.Second)
			end(s.feeds.templates)
			synctest.Wait()
			l.mu.Lock()
			defer l.mu.Unlock()
			if len(l.sources) != 2 || !strings.Contains(s.log.String(), "lacks the template") {
				s.t.Errorf("%s: want down and up, and a warning: %q\n%s", name, l.sources, s.log)
			}
		})
	}
}
