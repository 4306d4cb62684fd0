package cluster

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

var benchBody = []byte("event: trade\ndata: {\"symbol\":\"ACME\",\"side\":\"sell\",\"price\":189.42,\"size\":120,\"n\":48213,\"at\":1795244400}\n")

// silentRings ignores everything.
type silentRings struct{}

func (silentRings) LogOpened(string, *ringbuf.Ring)               {}
func (silentRings) LogGrew(string, *ringbuf.Ring, ringbuf.Growth) {}
func (silentRings) LogTrimmed(string)                             {}
func (silentRings) LogReplaced(string, *ringbuf.Ring, ringbuf.Growth, func(ringbuf.Place) ringbuf.Route) {
}
func (silentRings) LogMerged(string, func(ringbuf.Place) ringbuf.Route) {}
func (silentRings) LogEnded(string, bool)                               {}
func (silentRings) LogForgotten(string)                                 {}

func (c *testCluster) commit(r *relay, topic string) {
	if _, _, _, err := r.Commit(c.t.Context(), topic, "", 0, []ringbuf.Entry{{Body: benchBody}}); err != nil {
		c.t.Fatal(err)
	}
}

// publishUntilStable publishes until the topic has its final owner and standby.
func (c *testCluster) publishUntilStable(topic string) {
	for since := time.Now(); time.Since(since) < time.Second; {
		began := time.Now()
		c.commit(c.relays[0], topic)
		if time.Since(began) > 100*time.Millisecond {
			since = time.Now()
		}
	}
}

func median[T cmp.Ordered](of []T) T {
	slices.Sort(of)
	return of[len(of)/2]
}

// BenchmarkPublish measures the time until a publish is acknowledged, over TLS on loopback: at a relay alone, at an owner with a standby, and at
// a third relay, which forwards. It publishes one event at a time, and then 64 at a time.
func BenchmarkPublish(b *testing.B) {
	for _, together := range []int{1, 64} {
		var alone float64
		for _, kind := range []string{"alone", "standby", "forwarded"} {
			b.Run(fmt.Sprintf("together=%d/%s", together, kind), func(b *testing.B) {
				relays := 3
				if kind == "alone" {
					relays = 1
				}
				c := newCluster(b, nil, 0)
				for i := range relays {
					c.add(fmt.Sprint("r", i), func(n *Node) { n.Limits.Events = 4096 })
				}
				for _, r := range c.relays {
					r.waitMembers(b, relays)
				}
				c.publishUntilStable("t")
				at := c.owner("t")
				if kind == "forwarded" {
					s, _, err := at.Topic(b.Context(), "t")
					if err != nil {
						b.Fatal(err)
					}
					at = c.relays[slices.IndexFunc(c.relays, func(r *relay) bool { return r != at && r.Name != s.Standby })]
				}
				var each []float64
				if together == 1 {
					for b.Loop() {
						began := time.Now()
						c.commit(at, "t")
						each = append(each, float64(time.Since(began).Nanoseconds())/1e3)
					}
				} else {
					for b.Loop() {
						began := time.Now()
						var all sync.WaitGroup
						for range together {
							all.Go(func() {
								for range 16 {
									c.commit(at, "t")
								}
							})
						}
						all.Wait()
						each = append(each, float64(time.Since(began).Nanoseconds())/1e3/float64(16*together))
					}
				}
				us := median(each)
				if kind == "alone" {
					alone = us
				}
				b.ReportMetric(us, "us/ack")
				b.ReportMetric(us/alone, "x-alone")
			})
		}
	}
}

// visibleTimes notes when events become visible.
type visibleTimes struct {
	silentRings
	mu     sync.Mutex // guards what follows
	at     map[uint64]time.Time
	opened chan struct{} // capacity 1
	shown  chan struct{} // capacity 1
}

func (s *visibleTimes) LogGrew(_ string, _ *ringbuf.Ring, by ringbuf.Growth) {
	now := time.Now()
	s.mu.Lock()
	for i := range by.Events {
		s.at[by.Head-uint64(i)] = now
	}
	s.mu.Unlock()
	select {
	case s.shown <- struct{}{}:
	default:
	}
}

func (s *visibleTimes) LogOpened(string, *ringbuf.Ring) {
	select {
	case s.opened <- struct{}{}:
	default:
	}
}

func (s *visibleTimes) time(seq uint64) (time.Time, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, ok := s.at[seq]
	return at, ok
}

// BenchmarkDelivery measures the time between an event's visibility at its owner and at relays one and two links away. There are six relays
// in two regions on loopback, and one region has a parent.
func BenchmarkDelivery(b *testing.B) {
	c := newCluster(b, nil, 0)
	watches := map[string]*visibleTimes{}
	for i := range 6 {
		c.add(fmt.Sprint("r", i), func(n *Node) {
			w := &visibleTimes{at: map[uint64]time.Time{}, opened: make(chan struct{}, 1), shown: make(chan struct{}, 1)}
			n.Rings, watches[n.Name], n.Region = w, w, [...]string{"eu", "us"}[i%2]
		})
	}
	for _, r := range c.relays {
		r.waitMembers(b, 6)
		r.Open("t")
		<-watches[r.Name].opened
	}
	c.publishUntilStable("t")
	owner := c.owner("t")
	hop := map[string]int{}
	count := [3]int{}
	for _, r := range c.relays {
		s, _, err := r.Topic(b.Context(), "t")
		if err != nil {
			b.Fatal(err)
		}
		switch {
		case r == owner:
		case s.Role == "standby" || s.Parent == owner.Name:
			hop[r.Name] = 1
		default:
			hop[r.Name] = 2
		}
		count[hop[r.Name]]++
	}
	if count[1] == 0 || count[2] == 0 {
		b.Fatalf("relays by links away: %v", count)
	}
	var delays [3][]float64
	for b.Loop() {
		c.commit(owner, "t")
		s, _, err := owner.Topic(b.Context(), "t")
		if err != nil {
			b.Fatal(err)
		}
		head, err := ringbuf.ParsePosition(s.Head)
		if err != nil {
			b.Fatal(err)
		}
		from, _ := watches[owner.Name].time(head.Seq)
		for name, n := range hop {
			at, ok := watches[name].time(head.Seq)
			for ; !ok; at, ok = watches[name].time(head.Seq) {
				<-watches[name].shown
			}
			if n > 0 {
				delays[n] = append(delays[n], float64(at.Sub(from).Nanoseconds())/1e3)
			}
		}
	}
	one, two := median(delays[1]), median(delays[2])
	b.ReportMetric(one, "us/one-link")
	b.ReportMetric(delays[1][len(delays[1])*99/100], "us/one-link-p99")
	b.ReportMetric(two, "us/two-links")
	b.ReportMetric(delays[2][len(delays[2])*99/100], "us/two-links-p99")
	b.ReportMetric(two/one, "two-x-one")
}

// BenchmarkTopicMemory measures the memory of an idle topic with one event and its ring, by the relay's part in the topic. There are 10,000
// topics on one, two and three relays; the third follows them all.
func BenchmarkTopicMemory(b *testing.B) {
	const topics = 10_000
	for range b.N {
		c := newCluster(b, nil, 0)
		var per []float64
		before := heapBytes()
		for relays, what := range []string{"owner", "standby", "follower"} {
			r := c.add(fmt.Sprint("r", relays), func(n *Node) { n.Rings = silentRings{} })
			for _, r := range c.relays {
				r.waitMembers(b, relays+1)
			}
			empty := heapBytes()
			if relays == 0 {
				before = empty
				var all sync.WaitGroup
				for k := range 16 {
					all.Go(func() {
						for i := k; i < topics; i += 16 {
							c.commit(r, fmt.Sprint("topic/", i))
						}
					})
				}
				all.Wait()
			}
			if what == "follower" {
				for i := range topics {
					r.Open(fmt.Sprint("topic/", i))
				}
			}
			settled := func() bool {
				var sum agree.Counts
				for _, r := range c.relays {
					s, err := r.Status(b.Context())
					if err != nil {
						b.Fatal(err)
					}
					sum.Topics += s.Topics.Topics
					sum.Owned += s.Topics.Owned
					sum.Standby += s.Topics.Standby
					sum.Unsafe += s.Topics.Unsafe
				}
				return sum.Topics >= topics*(relays+1) && sum.Owned == topics && sum.Unsafe == 0 && (relays == 0 || sum.Standby == topics)
			}
			for deadline := time.Now().Add(2 * time.Minute); !settled(); time.Sleep(50 * time.Millisecond) {
				if time.Now().After(deadline) {
					b.Fatalf("%s: not settled", what)
				}
			}
			total := heapBytes()
			per = append(per, float64(total-before)/topics)
			before = total
		}
		b.ReportMetric(per[0], "owner-B/topic")
		b.ReportMetric(per[1], "standby-B/topic")
		b.ReportMetric(per[2], "follower-B/topic")
		b.ReportMetric(float64(len(benchBody)), "event-B")
		for _, r := range c.relays {
			r.stop()
		}
	}
}

// BenchmarkView measures what it costs a relay's protocol goroutine when another relay comes or goes, by the number of relays in ten regions.
// It does so for each of 10,000 followed topics, and for each topic that must be placed again: a follower needs only the first relay in the
// topic's order, and an owner the whole order.
//
// This cost limits a cluster's size. Among forty relays, a change with 10,000 topics takes about 14 ms. Among 1,000, it would delay commits
// by 0.2 s for each 1,000 owned topics.
func BenchmarkView(b *testing.B) {
	const topics = 10_000
	var first float64
	for _, relays := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint("relays=", relays), func(b *testing.B) {
			now := time.Unix(1_790_000_000, 0)
			r := agree.New(agree.Config{Name: "r0", Nonce: 1})
			var members []agree.Member
			for i := range relays {
				members = append(members, agree.Member{Name: fmt.Sprint("r", i), Region: fmt.Sprint("region", i%10), State: agree.Ready})
			}
			r.View(now, members)
			for _, m := range members[1:] {
				r.LinkUp(now, m.Name)
			}
			for i := range topics {
				r.Open(now, fmt.Sprint("topic/", i), false)
			}
			r.Take()
			last := &members[relays-1]
			for b.Loop() {
				if last.State++; last.State > agree.Draining {
					last.State = agree.Ready
				}
				now = now.Add(time.Millisecond)
				r.View(now, members)
				r.Take()
			}
			ns := float64(b.Elapsed().Nanoseconds()) / float64(b.N) / topics
			if relays == 10 {
				first = ns
			}
			b.ReportMetric(ns, "ns/topic")
			b.ReportMetric(ns/first, "x-ten-relays")
			for what, place := range map[string]func(string){
				"us/first": func(topic string) { agree.First(topic, members) },
				"us/order": func(topic string) { agree.Order(topic, members) },
			} {
				best := time.Hour // the best of many, since the machine is shared
				for i := range 50 {
					began := time.Now()
					for j := range 20 {
						place(fmt.Sprint("topic/", 20*i+j))
					}
					best = min(best, time.Since(began))
				}
				b.ReportMetric(float64(best.Nanoseconds())/20/1e3, what)
			}
		})
	}
}

func heapBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}
