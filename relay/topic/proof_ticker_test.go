package topic

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A busyVoucher takes a while for each question, as one that waits for the commit lock does.
type busyVoucher struct {
	wait      atomic.Int64 // nanoseconds
	questions atomic.Int64
	largest   atomic.Int64 // number of logs in a question
}

func (v *busyVoucher) Vouches(log string) bool { return v.VouchesEach([]string{log})[0] }

func (v *busyVoucher) VouchesEach(logs []string) []bool {
	v.questions.Add(1)
	for seen := v.largest.Load(); seen < int64(len(logs)); seen = v.largest.Load() {
		v.largest.CompareAndSwap(seen, int64(len(logs)))
	}
	time.Sleep(time.Duration(v.wait.Load()))
	verdicts := make([]bool, len(logs))
	for i := range verdicts {
		verdicts[i] = true
	}
	return verdicts
}

var _ batchVouchingLogs = (*cluster.Node)(nil)

// proveTopics gives so many new topics a proof, as viewers with pulses do.
func proveTopics(t tester, s *testSet, count int) (topics []*topic) {
	for i := range count {
		each := s.keep(fmt.Sprint("u/", i))
		s.LogOpened(each.name, ringbuf.New(ringbuf.Limits{}, ringbuf.Position{}))
		s.ticker.add(each)
		t.Cleanup(func() { s.ticker.remove(each) })
		topics = append(topics, each)
	}
	return topics
}

func TestManyTopicsDelayNoPulse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPulsingSet(t)
		voucher := new(busyVoucher)
		s.logs.voucher = voucher
		topics := proveTopics(t, s, 4*renewalBatch)
		v := view(t, s, Request{}, "q")
		v.expect(0, "open, state, pulse 0s")
		voucher.wait.Store(int64(10 * time.Millisecond))
		time.Sleep(testPulse + 100*time.Millisecond)
		if news := v.news(); len(news) != 1 {
			t.Errorf("100 ms after the tick the viewer has %q", news)
		}
		for _, each := range topics {
			if age := time.Since(each.audience.proof.Load().at); age > 100*time.Millisecond {
				t.Fatalf("the proof of %s is %v old", each.name, age)
			}
		}
	})
}

// A wakeClock notes when streams were last woken.
type wakeClock struct {
	topic  *topic
	mu     *sync.Mutex
	oldest *time.Duration
}

func (c wakeClock) Wake() {
	age := time.Since(c.topic.audience.proof.Load().at)
	c.mu.Lock()
	defer c.mu.Unlock()
	*c.oldest = max(*c.oldest, age)
}

// BenchmarkProofRenewal renews 90,000 proofs. It reports how often that waits for the commit lock, and
// how old the oldest proof is when its streams are woken.
func BenchmarkProofRenewal(b *testing.B) {
	s := newTestSet(b, Config{Pulse: time.Hour})
	var mu sync.Mutex
	var oldest time.Duration
	for _, each := range proveTopics(b, s, 90_000) {
		each.audience.fanouts = []engineFanout{{pulses: viewerPulses, Fanout: wakeClock{each, &mu, &oldest}}}
	}
	voucher := new(busyVoucher)
	s.logs.voucher = voucher
	for b.Loop() {
		s.ticker.renewAll()
	}
	b.ReportMetric(float64(voucher.questions.Load())/float64(b.N), "locks/op")
	b.ReportMetric(oldest.Seconds()*1e3, "ms-oldest")
}

// gappedPrefix returns a viewer's filter for 2,100 keys that are current, and a ring that also has so many
// outdated keys.
func gappedPrefix(t tester, outdated int) (*ringbuf.Ring, *ringbuf.KeyFilter) {
	ring := ringbuf.New(ringbuf.Limits{Events: 1 << 20, Keys: 1 << 20, Bytes: 1 << 30}, ringbuf.Position{Epoch: 1})
	add := func(e sse.Event) {
		body, err := e.AppendBody(nil)
		if err != nil {
			t.Fatal(err)
		}
		ring.Append(ringbuf.Entry{Body: body, Commit: time.Now()})
	}
	for i := range outdated {
		add(sse.Event{Key: fmt.Sprint("later/", i), Data: []byte("1")})
	}
	add(newTestSet(t, Config{}).OriginGap("q", "", ""))
	for i := range 2100 {
		add(sse.Event{Key: fmt.Sprint("live/", i), Data: []byte("1")})
	}
	return ring, ringbuf.NewKeySet(nil, []string{"live/"}).Filter()
}

func TestOnlyTheFirstPulseAfterAGapSearchesTheState(t *testing.T) {
	ring, filter := gappedPrefix(t, 3000)
	if !ring.Outdated(nil) || ring.Outdated(filter) || filter.TakeSteps() < 3000 {
		t.Fatal("the first search must pass the outdated keys, and find none of its own")
	}
	if ring.Outdated(filter) || filter.TakeSteps() > 0 {
		t.Error("the second search has looked at keys")
	}
}

// BenchmarkPulseAfterAGap reports what the check of a prefix viewer's marks costs, relative to the first.
func BenchmarkPulseAfterAGap(b *testing.B) {
	ring, filter := gappedPrefix(b, 50_000)
	ring.Outdated(filter.Set().Filter()) // sorts the keys
	began := time.Now()
	ring.Outdated(filter)
	first := time.Since(began)
	for b.Loop() {
		ring.Outdated(filter)
	}
	b.ReportMetric(float64(first)*float64(b.N)/float64(b.Elapsed()), "x-cheaper")
}
