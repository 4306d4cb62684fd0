package feeds

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/relay"
)

// Each bubble begins at the same time, so the second one sleeps for as long as the relay was off.
func TestGraceDoesNotBeginAgainAtARestart(t *testing.T) {
	for _, feed := range []string{`feeds: [{url: "http://o/", topic: q/t}]`, `feeds: [{url: "http://o/", prefix: q/}]`} {
		for _, off := range []time.Duration{6 * time.Second, time.Hour} {
			folder := t.TempDir()
			start := func(t *testing.T) *stage {
				o := &puppetOrigin{t: t, requests: make(chan *pulled, 10_000)}
				s := newStage(t, feed, o, relay.Config{}, func(n *cluster.Node) {
					n.History = cluster.History{Folder: folder, Flush: 100 * time.Millisecond}
				})
				s.origin = o
				<-s.feeds.OutagesResumed()
				return s
			}
			synctest.Test(t, func(t *testing.T) {
				s := start(t)
				l := s.Listen("q/t", "")
				s.origin.WantRequest("").Open().Send("id: 1\ntopic: q/t\ndata: stored\n\n")
				l.WantSources()
			})
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(off)
				s := start(t)
				l := s.Listen("q/t", "")
				if off < outageDelay {
					l.WantSources()
					time.Sleep(outageDelay - off + time.Second)
				}
				l.WantSources(`"down","since":"2000-01-01T00:00:00Z"`)
				s.origin.WantRequest("1").Open().Send("id: 2\ntopic: q/t\ndata: new\n\n")
				time.Sleep(time.Second)
				l.WantSources(`"up"`)
			})
		}
	}
}

// When a cluster restarts, its relays come one by one, and the feed may move to the last of them.
func TestGraceDoesNotBeginAgainAtARelayThatJoins(t *testing.T) {
	quotes := scope{Feed: "quotes", Pattern: "q/t"}
	for name, firstPulls := range map[string]bool{"from the relay that pulls": true, "before any relay pulls": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lastEvent := time.Now()
				time.Sleep(6 * time.Second)
				var first Feeds
				var second, joiner outages
				first.outages.backdate(lastEvent, []scope{quotes})
				if firstPulls {
					first.outages.set(false, quotes)
				}
				second.backdate(lastEvent.Add(time.Second), []scope{quotes})

				time.Sleep(2 * time.Second)
				known, _ := first.answerKnownOutages(t.Context(), struct{}{})
				joiner.inherit(append(known.Pending, second.pending()...))
				joiner.set(false, quotes)
				if due := joiner.due(false, nil); len(due) > 0 {
					t.Errorf("after 8 s it reports %v", due)
				}
				time.Sleep(2 * time.Second)
				want := []report{{quotes, lastEvent.UnixMilli()}}
				if due := joiner.due(false, nil); !slices.Equal(due, want) {
					t.Errorf("after 10 s it reports %v, want %v", due, want)
				}
			})
		})
	}
}

// A relay that joins must not keep an outage that has ended elsewhere: it would report it when it gets the pull.
func TestJoinerInheritsNoOutageThatMayHaveEnded(t *testing.T) {
	quotes := scope{Feed: "quotes", Pattern: "q/t"}
	for name, arrange := range map[string]func(puller, other *outages){
		"an ordinary failover": func(puller, _ *outages) { puller.set(false, quotes) },
		"a restart after which the feed works": func(puller, other *outages) {
			puller.backdate(time.Now(), []scope{quotes})
			other.backdate(time.Now(), []scope{quotes})
			puller.set(true, quotes)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var puller, other, joiner outages
				arrange(&puller, &other)
				time.Sleep(5 * time.Second)
				joiner.inherit(append(other.pending(), puller.pending()...))
				time.Sleep(6 * time.Second)
				joiner.set(false, quotes)
				if due := joiner.due(false, nil); len(due) > 0 {
					t.Errorf("it reports %v", due)
				}
			})
		})
	}
}
