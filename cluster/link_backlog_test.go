package cluster

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

// notices returns events without keys.
func (w *farWorld) notices(n int) []ringbuf.Entry {
	entries := w.quotes(n, 1)
	for i := range entries {
		entries[i].Body = bytes.TrimPrefix(entries[i].Body, []byte("key: k0\n"))
	}
	return entries
}

// openAccounts has the first edge follow "odds", and topics without keys that cross the same link.
func (w *farWorld) openAccounts(t *testing.T, n int) (accounts []string) {
	for i := 0; len(accounts) < n; i++ {
		if topic := fmt.Sprint("account", i); farPath(topic) == farPath("odds") {
			accounts = append(accounts, topic)
			w.commit(t, topic, w.notices(1))
			w.edges[0].await(t, topic)
		}
	}
	w.commit(t, "odds", w.quotes(10, 10))
	w.edges[0].await(t, "odds")
	return accounts
}

func (r farRelay) wantWithoutSkip(t *testing.T, topics []string, head uint64) {
	t.Helper()
	for _, topic := range topics {
		if log, _ := r.logs.log(topic); log.Head().Seq != head || log.FollowsSkip() {
			t.Errorf("%s is at event %d, want %d; it has skipped: %v", topic, log.Head().Seq, head, log.FollowsSkip())
		}
	}
}

// The odds take a fifth of the path. The burst needs the rest for about 20 s.
func TestOddsStayCurrentWhileNoticesCatchUp(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		accounts, edge := w.openAccounts(t, 30), w.edges[0]
		w.net.Throttle(hubNames, edgeNames, 60_000)
		for range 10 {
			for _, topic := range accounts {
				w.commit(t, topic, w.notices(30))
			}
		}
		for step := range 280 {
			w.commit(t, "odds", w.quotes(10, 10))
			time.Sleep(100 * time.Millisecond)
			if age := edge.age("odds"); age > 4*time.Second || step > 60 && !edge.Vouches("odds") {
				t.Fatalf("step %d: the odds are %v old; the edge vouches: %v", step, age, edge.Vouches("odds"))
			}
			if step == 100 && edge.Vouches(accounts[0]) {
				t.Error("the edge vouches for a topic that is ten seconds late")
			}
		}
		edge.wantWithoutSkip(t, accounts, 301)
	})
}

// The notices need over half of the path, and two boards would take all of it.
func TestNoticesStopYieldingBeforeTheyAreEvicted(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	inFarWorld(t, func(t *testing.T, w *farWorld) {
		topics, edge := w.openAccounts(t, 6), w.edges[0]
		accounts, secondBoard := topics[:5], topics[5]
		w.net.Throttle(hubNames, edgeNames, 150_000)
		first := map[string]*ringbuf.Ring{}
		for _, topic := range accounts {
			first[topic], _ = edge.logs.log(topic)
			for range 40 {
				w.commit(t, topic, w.notices(50))
			}
		}
		for range 240 {
			w.commit(t, "odds", w.quotes(180, 10))
			w.commit(t, secondBoard, w.quotes(180, 10))
			for _, topic := range accounts {
				w.commit(t, topic, w.notices(45))
			}
			time.Sleep(250 * time.Millisecond)
		}
		time.Sleep(30 * time.Second)
		for topic, log := range first { // a skip replaces the ring
			if head := log.Head().Seq; head != 12_801 {
				t.Errorf("%s has skipped after event %d", topic, head)
			}
		}
		if testutil.ToFloat64(edge.lag.skips) == 0 {
			t.Error("the odds have not filled the path")
		}
	})
}

// All queues are overdue, and none runs empty.
func TestSharesOfALink(t *testing.T) {
	type queues struct {
		prefix   string
		priority agree.Priority
		count    int
	}
	accounts := queues{"account", agree.PriorityEvents, 40}
	for _, x := range []struct {
		name         string
		mine, others queues
		percent      int
	}{
		{"backlogs alone", accounts, queues{}, 100},
		{"backlogs beside a state", accounts, queues{"state", agree.PriorityCopy, 1}, 50},
		{"backlogs beside many states", accounts, queues{"state", agree.PriorityCopy, 20}, 50},
		{"one backlog", queues{"account", agree.PriorityEvents, 1}, queues{"state", agree.PriorityCopy, 19}, 5},
		{"older events", queues{"match", agree.PriorityBackfill, 40}, queues{"state", agree.PriorityCopy, 1}, 50},
		{"one topic's older events", queues{"match", agree.PriorityBackfill, 1}, queues{"state", agree.PriorityCopy, 1}, 11},
		{"standbys", queues{"standby", agree.PriorityProtocol, 3}, accounts, 50},
		{"the cluster's logs", queues{"access:", agree.PriorityEvents, 3}, accounts, 50},
	} {
		synctest.Test(t, func(t *testing.T) {
			const messages = 400
			l, text := newLink("b", wire{}), make([]byte, 1000)
			for _, kind := range []queues{x.mine, x.others} {
				for i := range kind.count * messages {
					own := lane{fmt.Sprint(kind.prefix, i%kind.count), kind.priority == agree.PriorityBackfill}
					priority := kind.priority
					if i < kind.count && !own.isBackfill { // the others wait behind an event
						priority = agree.PriorityEvents
					}
					l.queues.add(own, queuedMessage{text: text, priority: priority})
				}
			}
			time.Sleep(overdueAfter + pingEvery)
			l.reviewQueues(&fakeLogs{})
			l.queues.appendFrames(nil, messages*len(text))
			sent := 0
			for _, q := range l.queues.byLane {
				if len(q.messages) == messages {
					t.Errorf("%s: %s has sent nothing", x.name, q.topic)
				}
				if strings.HasPrefix(q.topic, x.mine.prefix) {
					sent += messages - len(q.messages)
				}
			}
			if got := 100 * sent / messages; got < x.percent-2 || got > x.percent+2 {
				t.Errorf("%s: %d%% of the link, want %d%%", x.name, got, x.percent)
			}
		})
	}
}

// boardLogs has keys in the topics that are named so.
type boardLogs struct{ fakeLogs }

func (*boardLogs) maySkip(topic string, _ uint64) bool  { return strings.HasPrefix(topic, "board") }
func (*boardLogs) mayYield(topic string, _ uint64) bool { return !strings.HasPrefix(topic, "board") }

// The link carries 100 messages a second. A burst makes 40 accounts late, and each then gets a steady rate.
func TestBacklogsYieldUnlessTheyGrowBesideLateBoards(t *testing.T) {
	for _, x := range []struct {
		name               string
		burst, steady, hot int    // messages of each account; a second, of each account and of three boards
		current            string // a topic that must end up so
	}{
		{"steady notices beside boards that never fit", 10, 1, 100, "account"},
		{"a long burst beside boards that fit", 10, 3, 5, "board"},
		{"a shrinking backlog beside boards that never fit", 100, 0, 100, "board-odds"},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, text := newLink("b", wire{}), make([]byte, 1000)
			add := func(prefix string, topics, each int) {
				for i := range topics * each {
					m := queuedMessage{text: text, priority: agree.PriorityEvents, queued: time.Duration(l.age())}
					l.queues.add(lane{topic: fmt.Sprint(prefix, i%topics)}, m)
				}
			}
			add("account", 40, x.burst)
			for second := range 120 {
				add("account", 40, x.steady)
				add("board", 3, x.hot)
				add("board-odds", 1, 10)
				time.Sleep(time.Second)
				l.queues.appendFrames(nil, 100*len(text))
				lags, _ := l.reviewQueues(&boardLogs{})
				for topic, lag := range lags {
					if second > 80 && strings.HasPrefix(topic, x.current) && lag > overdueAfter {
						t.Fatalf("%s: after %d s, %s is %v late", x.name, second, topic, lag)
					}
				}
			}
		})
	}
}
