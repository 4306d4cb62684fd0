package topic

import (
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/origin/sse"
	"freshet/relay/push"
)

// replicate returns a mirror's stream that has sent its copy.
func replicate(t *testing.T, s *testSet, topic string) *deflatedReplica {
	woken := make(push.Signal, 1)
	sub := s.Subscribe(&Request{Parts: []Part{{Topic: topic, From: Start{From: FromOldest}}}, Mirror: true}, woken)
	for sub.Waits() {
		<-woken
	}
	if err := sub.Finish(); err != nil {
		t.Fatal(err)
	}
	stream := sub.ReplicateDeflated(nil, 0).(*deflatedReplica)
	stream.Start(0)
	t.Cleanup(func() { stream.Close(nil) })
	pull(stream, 1<<20)
	return stream
}

func TestWhichEventsOfAMirrorYield(t *testing.T) {
	for _, x := range []struct {
		name, key string
		events    int
		wait      time.Duration
		yields    bool
	}{
		{"overdue", "", 10, 3 * time.Second, true},
		{"fresh", "", 10, time.Second, false},
		{"none", "", 0, 3 * time.Second, false},
		{"with keys", "k", 10, 3 * time.Second, false},
		{"near eviction", "", 60, 3 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newTestSet(t, Config{}, func(n *cluster.Node) { n.Limits.Events, n.Limits.Keys = 100, 10 })
			stream := replicate(t, s, "t")
			for range x.events {
				mustPublish(t, s, "t", sse.Event{Key: x.key, Data: []byte("x")})
			}
			time.Sleep(x.wait)
			if got := stream.IsBacklog(); got != x.yields {
				t.Errorf("%s: the events yield: %v", x.name, got)
			}
		})
	}
}

// As a backlog, the stream gets less than its topic needs.
func TestABacklogSkipsOnlyIfItsOwnShareIsTooSmallToo(t *testing.T) {
	for ownShare, wantsSkip := range map[int]bool{100: true, 5000: false} {
		synctest.Test(t, func(t *testing.T) {
			s := newTestSet(t, Config{})
			stream := replicate(t, s, "t")
			publishNumbers(t, s, "t", 1, 1000)
			hasSkipped := false
			for range 60 {
				publishNumbers(t, s, "t", 1, 20)
				time.Sleep(time.Second)
				share, before := ownShare, stream.reader.sub.cursor.Seq()
				if stream.IsBacklog() {
					share = 100
				}
				stream.Body.Next(share)
				hasSkipped = hasSkipped || stream.reader.sub.cursor.Seq() < before
			}
			if hasSkipped != wantsSkip {
				t.Errorf("with an own share of %d bytes a second, the mirror skips: %v", ownShare, hasSkipped)
			}
		})
	}
}

func TestABacklogKeepsItsOwnShareUntilItHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSet(t, Config{})
		stream := replicate(t, s, "t")
		publishNumbers(t, s, "t", 1, 1000)
		for range 90 {
			publishNumbers(t, s, "t", 1, 20)
			time.Sleep(time.Second)
			share := 3000
			if stream.IsBacklog() {
				share = 100
			}
			stream.Body.Next(share)
		}
		if lag := stream.reader.commitLag(); lag > 0 {
			t.Errorf("the mirror is still %v behind", lag)
		}
		publishNumbers(t, s, "t", 1, 1000)
		time.Sleep(3 * time.Second)
		if !stream.IsBacklog() {
			t.Error("the next burst does not yield")
		}
	})
}

// With its own share all the time, the stream would have sent each burst within skipAfter.
func TestABacklogDoesNotSkipForTheTimeThatItHasYielded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSet(t, Config{})
		stream := replicate(t, s, "t")
		for second := range 60 {
			if second == 0 || second == 16 {
				publishNumbers(t, s, "t", 1, 700)
			}
			publishNumbers(t, s, "t", 1, 1)
			time.Sleep(time.Second)
			events := uint64(50)
			if stream.IsBacklog() {
				events = 10
			}
			goal := min(stream.reader.sub.cursor.Seq()+events, stream.reader.ring.Latest().Seq())
			for stream.reader.sub.cursor.Seq() < goal {
				stream.Body.Next(100)
				if stream.reader.replica.copy != nil {
					t.Fatalf("the mirror skips after %d s", second)
				}
			}
		}
	})
}

// If the rest of the first burst yielded, a second one would overrun the log.
func TestABacklogThatHasNearedEvictionYieldsNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSet(t, Config{}, func(n *cluster.Node) { n.Limits.Events = 100 })
		stream := replicate(t, s, "t")
		publishNumbers(t, s, "t", 1, 75)
		time.Sleep(3 * time.Second)
		for stream.reader.ring.Lag(stream.reader.sub.cursor) > 20 {
			stream.Body.Next(100)
		}
		if stream.IsBacklog() {
			t.Error("the last events of the burst yield")
		}
	})
}
