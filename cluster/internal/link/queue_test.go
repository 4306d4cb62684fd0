package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/cluster/agree"
)

// A copy of a topic is longer than a frame. Messages about other topics do not wait for it; those about its own topic do.
func TestLinkParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wa, wb := pipes()
		sends, takes := map[string]bool{}, map[string]bool{}
		a := New("b", wa, Config{ReportProgress: func(topic string) { sends[topic] = true }})
		b := New("a", wb, Config{ReportProgress: func(topic string) { takes[topic] = true }})
		var got []string
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 2)
		go func() {
			ended <- b.Run(ctx, each(func(m agree.Message) {
				size := 0
				if m, ok := m.(agree.Entries); ok {
					for i := range m.Entries {
						if body := m.Entries[i].Body; bytes.Count(body, []byte("x")) == len(body) {
							size += len(body)
						}
					}
				}
				got = append(got, fmt.Sprintf("%T %s %d", m, m.About(), size))
			}))
		}()
		entries := make([]agree.Entry, 3)
		for i := range entries {
			entries[i].Body = bytes.Repeat([]byte("x"), 300<<10)
		}
		a.send(agree.Entries{Topic: "large", Entries: entries})
		a.send(agree.Ack{Topic: "large"})
		a.send(agree.Entries{Topic: "second", Entries: entries[:1]})
		a.send(agree.Ack{Topic: "other"})
		go func() { ended <- a.Run(ctx, func([]agree.Message) {}) }() // when all of them wait: else the first may be gone by then
		time.Sleep(time.Minute)
		synctest.Wait() // a ping may be due at this very moment
		want := []string{"agree.Ack other 0", "agree.Entries large 921600", "agree.Ack large 0", "agree.Entries second 307200"}
		if d := cmp.Diff(want, got); d != "" {
			t.Error(d)
		}
		if n := a.Pending(); n != 0 || len(a.queues.byLane) != 0 {
			t.Errorf("%d bytes wait still, of %v", n, a.queues.byLane)
		}
		cancel()
		<-ended
		<-ended
		if len(sends) != 2 || len(takes) != 2 {
			t.Errorf("of long messages the sender was told %v, the receiver %v", sends, takes)
		}
	})
}

// Whatever is queued and dropped, the receiver can read the frames, and gets each lane's other messages in order.
func TestQueuesKeepEachTopicsOrder(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		var queues topicQueues
		var frames []byte
		want := map[string][]uint64{} // the messages that cannot be dropped
		for serial := range uint64(200) {
			topic := fmt.Sprint("t", random.IntN(4))
			switch random.IntN(8) {
			case 0:
				queues.drop(lane{topic: topic}, agree.PriorityEvents)
			case 1, 2, 3:
				frames, _ = queues.appendFrames(frames, []int{fairPart, maxFrame}[random.IntN(2)])
			default:
				priority := agree.PriorityEvents
				if serial%2 == 0 {
					priority, want[topic] = agree.PriorityCopy, append(want[topic], serial)
				}
				body := make([]byte, []int{10, 10, 2 * fairPart, maxFrame + 10}[random.IntN(4)])
				m := agree.Entries{Topic: agree.Topic(topic), Entries: []agree.Entry{{Body: body}}, Visible: serial}
				queues.add(lane{topic: topic}, queuedMessage{text: agree.AppendMessage(nil, m), priority: priority})
			}
		}
		for turns := 0; queues.bytes > 0; turns++ {
			if turns > 10_000 {
				t.Fatalf("seed %d: %d bytes are stuck", seed, queues.bytes)
			}
			frames, _ = queues.appendFrames(frames, fairPart)
		}
		got := map[string][]uint64{}
		err := New("a", Wire{Reader: bytes.NewReader(frames)}, Config{}).read(each(func(m agree.Message) {
			if serial := m.(agree.Entries).Visible; serial%2 == 0 {
				got[m.About()] = append(got[m.About()], serial)
			}
		}))
		if d := cmp.Diff(want, got); d != "" || !errors.Is(err, io.EOF) {
			t.Fatalf("seed %d: %v: %s", seed, err, d)
		}
	}
}

// An edge of an earlier release cannot skip, and keeps all its events.
func TestOnlyEdgesThatCanSkipDo(t *testing.T) {
	always := &fakeLogs{hasKeys: true}
	for _, x := range []struct {
		name          string
		isEdge, skips bool
		features      agree.Features
	}{
		{"an edge", true, true, agree.SupportedFeatures()},
		{"an older edge", true, false, agree.SupportedFeatures() &^ agree.FeatureSkipping},
		{"a hub", false, false, agree.SupportedFeatures()},
	} {
		synctest.Test(t, func(t *testing.T) {
			skipped := false
			l := New("b", Wire{Features: x.features}, Config{Route: &Route{FromEdge: true}, ReportSkip: func(string) { skipped = true }})
			l.config.Route.toEdge.Store(x.isEdge)
			events := agree.Entries{Topic: "t", Entries: []agree.Entry{{Body: make([]byte, 2*fairPart)}}}
			l.Queue(events)
			time.Sleep(skipAge)
			if l.reviewQueues(always); skipped {
				t.Errorf("%s skips after %v", x.name, skipAge)
			}
			time.Sleep(PingEvery)
			lags, _ := l.reviewQueues(always)
			l.Queue(events)
			if isEmpty := l.queues.bytes == 0; skipped != x.skips || isEmpty != x.skips || lags["t"] < skipAge {
				t.Errorf("%s skips: %v, has %d bytes queued, and a lag of %v", x.name, skipped, l.queues.bytes, lags["t"])
			}
		})
	}
}

func TestTheBusiestTopicSkipsAtALinksBound(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	synctest.Test(t, func(t *testing.T) { // after a real second, the link would end because nobody reads it
		var skipped []string
		l := New("b", Wire{Features: agree.SupportedFeatures()}, Config{Route: new(Route)})
		l.config.ReportSkip = func(topic string) { skipped = append(skipped, topic) }
		l.config.Route.toEdge.Store(true)
		body := make([]byte, 4<<20)
		for range skipBytes/len(body) + 10 {
			l.Queue(agree.Entries{Topic: "quiet", Entries: []agree.Entry{{Body: body[:2*fairPart]}}})
			l.Queue(agree.Entries{Topic: "busy", Entries: []agree.Entry{{Body: body}}})
		}
		if d := cmp.Diff([]string{"busy"}, skipped); d != "" || l.Pending() > len(body) {
			t.Errorf("%d bytes are queued: %s", l.Pending(), d)
		}
	})
}

func TestADetourDoesNotHoldUpTheCarriersTopics(t *testing.T) {
	l := New("b", Wire{Features: agree.SupportedFeatures()}, Config{Route: new(Route)})
	l.config.Route.toEdge.Store(true)
	for range 1000 {
		l.Queue(agree.Pass{From: "c", To: "b", Body: make([]byte, 1000)})
	}
	l.Queue(agree.Entries{Topic: "quiet", Entries: []agree.Entry{{Body: []byte("a goal")}}})
	first, _ := l.queues.appendFrames(l.pending, fairPart)
	if at := bytes.Index(first, []byte("a goal")); at < 0 || at > 2*fairPart {
		t.Errorf("the event is at byte %d of the first write's %d", at, len(first))
	}
}

func TestDistanceFollowsANewRouteButNoBacklog(t *testing.T) {
	var r recentLeast
	r.add(time.Millisecond)
	for range 9 {
		r.add(90 * time.Millisecond)
	}
	before := time.Duration(r.least.Load())
	r.add(time.Second)
	if after := time.Duration(r.least.Load()); before != time.Millisecond || after != 90*time.Millisecond {
		t.Errorf("the distance is %v, and then %v", before, after)
	}
}
