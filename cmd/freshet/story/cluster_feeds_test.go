package story

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/cmd/freshet/config"
)

// scores is a feed of one topic at every relay.
func scores(o *feedOrigin) func(*config.Config) {
	return func(c *config.Config) { o.feed(c, config.Feed{Name: "scores", Topic: "match"}) }
}

// The relay that pulls a feed is killed: another goes on with it, where it had stopped.
func TestClusterFeedOwnerKilled(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		o := newFeedOrigin(t, 200)
		s := newClusterStage(t, 3, scores(o))
		watchers := s.subscribers("match", s.members)
		watchers[0].awaitEvent("origin", 100)
		o.excuseEarlyMoves()
		first := s.member(o.awaitPuller())
		o.mu.Lock()
		pulls := len(o.pulls)
		o.mu.Unlock()
		o.bar(first.name)
		first.kill()
		heir := s.member(o.awaitPuller(first.name))
		o.awaitMore(100, watchers)
		o.wantAll(o.rest(), watchers)
		o.wantResumed(heir.name, 1)
		if p := o.pullers(); !slices.Equal(p, []string{heir.name}) || o.most != 1 || len(o.pulls) != pulls+1 {
			t.Errorf("in the end %v pull, at most %d at once; connections: %+v", p, o.most, o.pulls)
		}
		if pulled, takeovers := heir.count("freshet_feeds_pulled"), heir.count("freshet_feed_takeovers_total"); pulled != 1 || takeovers != 1 {
			t.Errorf("%s counts %v feeds, %v takeovers", heir.name, pulled, takeovers)
		}
	})
}

// The relay that pulls is killed before the feed's first event, which may have fallen into the failover.
func TestClusterFeedOwnerKilledWithoutAnID(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		o := newFeedOrigin(t, 50)
		o.rest()
		s := newClusterStage(t, 3, scores(o))
		time.Sleep(5 * time.Second) // the feed comes to the relay that ranks first
		watchers := s.subscribers("match", s.members)
		first := s.member(o.awaitPuller())
		gapsBefore := 0.0
		for _, m := range s.others(first) {
			gapsBefore += m.count("freshet_origin_gaps_total")
		}
		o.bar(first.name)
		first.kill()
		o.awaitPuller(first.name)
		s.awaitCounted("freshet_origin_gaps_total", gapsBefore+1)
		o.change(func() { o.rests = false })
		o.awaitMore(20, watchers)
		o.excuseEarlyMoves()
		o.wantAll(o.rest(), watchers)
		for _, w := range watchers {
			if len(w.gaps) == 0 {
				t.Errorf("%s got no gap", w.name)
			}
		}
	})
}

// In a partition each side pulls; when it has healed one relay does, and nobody has missed an event, or got it twice.
func TestClusterFeedPartition(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	inVirtualTime(t, func(t *testing.T) {
		o, live := newFeedOrigin(t, 50), newFeedOrigin(t, 50)
		s := newClusterStage(t, 4, scores(o), ofOrigin(live))
		watchers, viewers := s.subscribers("match", s.members), s.subscribers("live/x", s.members, ofTemplate)
		watchers[0].awaitEvent("origin", 30)
		live.awaitMore(1, viewers)
		o.excuseEarlyMoves()
		live.excuseEarlyMoves()
		first := s.member(o.awaitPuller())
		few := []*member{first, s.others(first)[0]}
		many := s.others(few...)
		s.net.Partition(names(few), names(many))
		eventually(t, "each side pulls", func() (string, bool) {
			p := o.pullers()
			return fmt.Sprint(p), len(p) == 2 && slices.Contains(names(few), p[0]) != slices.Contains(names(few), p[1])
		})
		o.awaitMore(50, watchers)
		live.awaitMore(10, viewers)
		if p := live.pullers(); len(p) != 2 {
			t.Errorf("%v pull the topic of a template", p)
		}
		s.net.Heal()
		s.awaitMembers(4)
		o.awaitPuller()
		live.awaitPuller()
		o.awaitMore(50, watchers)
		live.awaitMore(10, viewers)
		// The feed may heal before the topic: what the other side brought meanwhile comes with the topic, later.
		o.want(o.rest(), watchers, false)
		live.want(live.rest(), viewers, false)
		o.awaitPuller()
		live.awaitPuller()
		// On the side that loses the owner, the feed can move once more. Its next relay connects a moment before the last one hangs up.
		if o.most > 3 || live.most > 3 {
			t.Errorf("%d and %d pull at once", o.most, live.most)
		}
	})
}

// A feed goes to a relay that joins and ranks before the others, and goes on elsewhere when that one leaves.
func TestClusterFeedMoves(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		o := newFeedOrigin(t, 100)
		s := newClusterStage(t, 2, scores(o))
		watchers := s.subscribers("match", s.members)
		watchers[0].awaitEvent("origin", 50)
		o.excuseEarlyMoves()
		o.awaitPuller()
		name := ""
		for i := 3; name == ""; i++ {
			members := []agree.Member{{Name: "r1", State: agree.Ready}, {Name: "r2", State: agree.Ready}, {Name: fmt.Sprint("r", i), State: agree.Ready}}
			if order := agree.Order("feed:scores", members); order[0].Name == members[2].Name {
				name = members[2].Name
			}
		}
		o.rest()
		time.Sleep(5 * time.Second) // the cluster has formed
		newcomer := s.join(name, scores(o))
		time.Sleep(homecoming - 10*time.Second)
		o.change(func() { o.rests = false })
		o.awaitPuller("r1", "r2")
		o.awaitMore(50, watchers)
		newcomer.leave()
		o.awaitPuller(name)
		o.awaitMore(50, watchers)
		o.wantAll(o.rest(), watchers)
		o.wantResumed(name, 20)
		if o.most > 2 {
			t.Errorf("%d pull at once", o.most)
		}
	})
}

// A drain gives the feed to a relay that waits for cluster.expect, and cannot commit. The feed goes on to a ready
// relay. If that lacks it, viewers are told.
func TestClusterFeedAtARelayThatIsNotReady(t *testing.T) {
	t.Parallel()
	for name, hasHeir := range map[string]bool{"it moves on": true, "it is down": false} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				o := newFeedOrigin(t, 20)
				feed := func(c *config.Config) {
					if c.Cluster.Name != "r3" || hasHeir {
						o.feed(c, config.Feed{Name: ownedByR1("scores"), Topic: "match"})
					}
				}
				s := newClusterStage(t, 0)
				leaving := s.join("r2", feed)
				time.Sleep(5 * time.Second) // so that it keeps the feed
				ready := s.join("r3", feed)
				watchers := s.subscribers("match", []*member{ready})
				var starting sync.WaitGroup
				starting.Go(s.add("r1", feed, func(c *config.Config) { c.Cluster.Expect = 4 }).start)
				time.Sleep(6 * time.Second) // it becomes the standby
				o.awaitMore(10, watchers)

				leaving.leave()
				if hasHeir {
					o.awaitPuller("r1", "r2")
					o.awaitMore(10, watchers)
				} else {
					watchers[0].awaitDown()
				}
				leaving.restart()
				s.join("r4", feed)
				starting.Wait()
				watchers[0].awaitUp()
				o.awaitMore(40, watchers)
				o.wantAll(o.rest(), watchers)
				s.wantSum("freshet_feed_unreadable", 0)
			})
		})
	}
}

// The relay that pulls falls silent, and comes back when another has gone on: what it has pulled meanwhile is known.
func TestClusterFeedOwnerPaused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		o := newFeedOrigin(t, 100)
		s := newClusterStage(t, 3, scores(o))
		watchers := s.subscribers("match", s.members)
		o.awaitMore(50, watchers)
		o.excuseEarlyMoves()
		first := s.member(o.awaitPuller())
		first.pause()
		eventually(t, "another pulls", func() (string, bool) {
			p := o.pullers()
			return fmt.Sprint(p), slices.ContainsFunc(p, func(name string) bool { return name != first.name })
		})
		others := s.elsewhere(watchers, first)
		o.awaitMore(100, others)
		first.resume()
		s.awaitMembers(3)
		o.awaitPuller()
		o.awaitMore(100, watchers)
		last := o.rest()
		o.wantAll(last, others)
		o.want(last, watchers, false)
	})
}

// Of two feeds each is pulled once, also that of many topics, and killing a relay moves what it pulled. Nobody subscribes to
// those topics yet: only their owners know what was brought, and drop what the origin repeats.
func TestClusterFeedTwo(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	inVirtualTime(t, func(t *testing.T) {
		one := newFeedOrigin(t, 50)
		many := newFeedOrigin(t, 100, "live/a", "live/b", "live/c", "live/d", "live/e")
		many.overlap = 100
		s := newClusterStage(t, 4, scores(one), func(c *config.Config) { many.feed(c, config.Feed{Prefix: "live/"}) })
		watchers := s.subscribers("match", s.members)
		many.awaitPuller()
		one.awaitMore(50, watchers) // meanwhile both feeds record an id
		one.excuseEarlyMoves()
		many.excuseEarlyMoves()
		dying := s.member(many.awaitPuller())
		one.awaitPuller()
		one.bar(dying.name)
		many.bar(dying.name)
		dying.kill()
		one.awaitPuller(dying.name)
		many.awaitPuller(dying.name)
		one.awaitMore(50, watchers)
		one.wantAll(one.rest(), watchers)
		last := many.rest()
		var live []*watcher
		for _, topic := range many.topics {
			live = append(live, s.subscribers(topic, s.running())...)
		}
		many.wantAll(last, live)
		s.awaitCounted("freshet_feeds_pulled", 2)
	})
}

// awaitCounted waits until a metric's sum over all relays is want. They are read in turn, so what
// moves can count twice.
func (s *clusterStage) awaitCounted(metric string, want float64) {
	s.t.Helper()
	eventually(s.t, fmt.Sprint(metric, " is ", want, " over all relays"), func() (string, bool) {
		sum := s.sum(metric)
		return fmt.Sprint(sum), sum == want
	})
}

// sum adds up a metric over the relays that run.
func (s *clusterStage) sum(metric string) (sum float64) {
	for _, m := range s.running() {
		sum += m.count(metric)
	}
	return sum
}
