package link

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/agree"
)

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
			l, text := New("b", Wire{}, Config{}), make([]byte, 1000)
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
			time.Sleep(overdueAfter + PingEvery)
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

func (*boardLogs) MaySkip(topic string, _ uint64) bool  { return strings.HasPrefix(topic, "board") }
func (*boardLogs) MayYield(topic string, _ uint64) bool { return !strings.HasPrefix(topic, "board") }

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
			l, text := New("b", Wire{}, Config{}), make([]byte, 1000)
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
