package link

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

// fakeLogs retains every event.
type fakeLogs struct {
	hasKeys bool
	entries map[string][]agree.Entry
}

func (f *fakeLogs) MaySkip(string, uint64) bool  { return f.hasKeys }
func (f *fakeLogs) MayYield(string, uint64) bool { return !f.hasKeys }

func (f *fakeLogs) Reread(topic string, first uint64, last ringbuf.Position) (agree.Entries, bool) {
	if f.entries[topic] == nil {
		return agree.Entries{}, false
	}
	return agree.Entries{Topic: agree.Topic(topic), Entries: f.entries[topic][first-1 : last.Seq], Visible: last.Seq}, true
}

// commit returns the message for a new event.
func (f *fakeLogs) commit(topic string, body []byte) agree.Entries {
	at := ringbuf.Position{Epoch: 1, Seq: uint64(len(f.entries[topic]) + 1)}
	f.entries[topic] = append(f.entries[topic], agree.Entry{Position: at, Body: body})
	m, _ := f.Reread(topic, at.Seq, at)
	return m
}

func newEdgeLink(peer string) *Link {
	l := New(peer, Wire{Features: agree.SupportedFeatures()}, Config{Route: new(Route)})
	l.config.Route.toEdge.Store(true)
	return l
}

// Meanwhile the log of t0 is replaced. An Unfollow stands for any message that must keep its place.
func TestLateEventsFitTheBudgetAndAllArrive(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			const budget = 100 << 10
			random, body := rand.New(rand.NewPCG(seed, 0)), make([]byte, maxFrame+10)
			l, logs := newEdgeLink("b"), &fakeLogs{entries: map[string][]agree.Entry{}}
			want, got := map[string][]uint64{}, map[string][]uint64{}
			for i := range 300 {
				topic, size := fmt.Sprint("t", random.IntN(5)), []int{10, 1000, 1000, 2 * fairPart}[random.IntN(4)]
				if i%30 == 0 {
					size = len(body)
				}
				m := logs.commit(topic, body[:size])
				l.Queue(m)
				want[topic] = append(want[topic], m.Visible)
				if i%70 == 0 {
					l.Queue(agree.Unfollow{Topic: m.Topic})
					want[topic] = append(want[topic], 0)
				}
			}
			delete(logs.entries, "t0")
			time.Sleep(skipAge + PingEvery)
			frames := l.pending
			for reviews := 0; len(l.queues.byLane) > 0; reviews++ {
				lags, late := l.reviewQueues(logs)
				l.fitToBudget(logs, late, budget)
				if l.queues.bytes > 2*budget+2*len(body) || reviews > 1000 {
					t.Fatalf("seed %d: the link holds %d bytes after %d reviews", seed, l.queues.bytes, reviews)
				}
				for own := range l.queues.byLane {
					if lags[own.topic] < skipAge {
						t.Fatalf("seed %d: the lag of %s is %v", seed, own.topic, lags[own.topic])
					}
				}
				for range random.IntN(10) {
					frames, _ = l.queues.appendFrames(frames, fairPart)
				}
			}
			var resets []agree.Reset
			_ = New("a", Wire{Reader: bytes.NewReader(frames)}, Config{}).read(each(func(m agree.Message) {
				switch m := m.(type) {
				case agree.Reset:
					resets = append(resets, m)
				case agree.Unfollow:
					got[m.About()] = append(got[m.About()], 0)
				case agree.Entries:
					for _, e := range m.Entries {
						got[m.About()] = append(got[m.About()], e.Seq)
					}
				}
			}))
			delete(got, "t0")
			delete(want, "t0")
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("seed %d: got %v, want %v", seed, got, want)
			}
			if len(resets) != 1 || resets[0] != (agree.Reset{Topic: "t0"}) {
				t.Errorf("seed %d: got %+v, want one Reset of t0 without Skip", seed, resets)
			}
		})
	}
}
