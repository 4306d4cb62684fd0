package feeds

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/ringbuf"
)

// recordAhead records a cursor for the feed f, as a pull does that has committed to another branch of the topic.
func (s *stage) recordAhead(cursor string) {
	s.t.Helper()
	time.Sleep(3 * recordPause) // the pull has recorded its own, and does not repeat it yet
	feed := s.feeds.steadyFeed(theFeedLog)
	var ahead progress
	mark := agree.FeedMark{Name: theFeedLog}
	feed.change(func() { ahead, mark.Epoch = feed.place, feed.epoch })
	ahead.Cursor = cursor
	body, err := json.Marshal(recordOf(ahead, nil))
	if err != nil {
		s.t.Fatal(err)
	}
	if _, err := s.node.Feed(s.t.Context(), theFeedLog, mark, agree.Event, ringbuf.Entry{Body: body}); err != nil {
		s.t.Fatal(err)
	}
}

// A partition forks a topic and its feed's log separately. So a successor can have the cursor 30 from one side, and
// the other side's topic, which ends at 20 until the merge.
func TestOverlapWithEventsOfAnotherBranch(t *testing.T) {
	const gap = "gap 30 none origin"
	for name, c := range map[string]struct {
		logged int // the topic has the ids from there to 20
		resume func(*pulled)
		want   []string
	}{
		"it begins in the log":        {1, func(p *pulled) { p.Events(19, 31) }, numbers(21, 31)},
		"it begins right after it":    {1, func(p *pulled) { p.Events(21, 31) }, numbers(21, 31)},
		"it begins later":             {1, func(p *pulled) { p.Events(28, 31) }, numbers(28, 31)},
		"it skips behind the cursor":  {1, func(p *pulled) { p.Events(29, 30).Events(32, 32) }, []string{"29 29", "30 30", gap, "32 32"}},
		"the log's ids may not count": {5, func(p *pulled) { p.Events(28, 29) }, []string{gap, "28 28", "29 29"}},
		"the origin has restarted":    {1, func(p *pulled) { p.Send("id: 20\ndata: new\n\n") }, []string{gap, "* new"}},
		"the events are live": {1, func(p *pulled) {
			p.Events(25, 25)
			time.Sleep(2 * time.Second)
			p.Events(26, 26)
		}, []string{"25 25", gap, "26 26"}},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, `feeds: [{name: f, url: "http://o/", topic: t, skip: [ping]}]`, func(s *stage) {
				l, p := s.openFor("t", "")
				for id := 1; id < c.logged; id++ {
					p.Send(fmt.Sprintf("id: %d\nevent: ping\ndata: .\n\n", id))
				}
				p.Events(c.logged, 20)
				s.recordAhead("30")
				s.pullAnew()
				c.resume(s.origin.WantRequest("30").Open())
				l.Want(slices.Concat(numbers(c.logged, 20), c.want)...)
			})
		})
	}
}

// Only the topic's log shows that mapped events are repeats, and a failover can outlast the wait for it.
func TestOverlapWhileTheTopicHasNoOwner(t *testing.T) {
	const first, second = "id: 1\ndata: {\"k\":1}\n\n", "id: 2\ndata: {\"k\":2}\n\n"
	for outage, gaps := range map[time.Duration]float64{logTimeout + time.Second: 0, time.Hour: 1} {
		play(t, `feeds: [{name: f, url: "http://o/", topic: t, event_key: "{k}"}]`, func(s *stage) {
			_, p := s.openFor("t", "")
			p.Send(first + second)
			time.Sleep(time.Second)

			describe, back := s.feeds.states.describe, time.Now().Add(outage)
			s.feeds.states.describe = func(ctx context.Context, log string) (cluster.TopicStatus, bool, error) {
				if time.Now().Before(back) {
					return cluster.TopicStatus{}, false, nil
				}
				return describe(ctx, log)
			}
			s.pullAnew()
			s.origin.WantRequest("2").Open().Send(first + second)
			time.Sleep(3 * logTimeout)
			s.WantCounted(map[string]float64{"gaps_total": gaps})
		})
	}
}
