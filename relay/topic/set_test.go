package topic

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A hundred thousand topics are taken. One more that is published to takes the place of one that is idle.
func TestTopicsAreBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	runIsolated(t, testTopicsAreBounded)
}

func testTopicsAreBounded(t *testing.T) {
	const most = 100_000
	r := newTestSet(t, Config{})
	synctest.Wait()
	before := heap()
	for i := range most {
		mustPublish(t, r, fmt.Sprint("t/", i), sse.Event{Data: []byte("a goal, perhaps")})
	}
	wantAtMost := func(limit int, when string) {
		synctest.Wait()
		each := (heap() - before) / most
		t.Logf("%d bytes a topic of one event, %s", each, when)
		if each > limit {
			t.Errorf("that is more than %d", limit)
		}
	}
	wantAtMost(2400, "at first")
	time.Sleep(15 * time.Second)
	wantAtMost(2450, "once its timers have fired")

	if mustPublish(t, r, "one/more", sse.Event{}); r.Len() > most {
		t.Errorf("there are %d topics", r.Len())
	}
}

// A topic counts for who asked for it until it is published to.
func TestTopicsThatArePublishedCountForNobody(t *testing.T) {
	r := newTestSet(t, Config{Topics: 100, AddressShare: 0.02})
	for i := range 10 {
		name := fmt.Sprint("t/", i)
		if _, problem := r.acquire(name, netip.MustParseAddr("192.0.2.1")); problem != nil {
			t.Fatal(problem)
		}
		mustPublish(t, r, name, sse.Event{Data: []byte("x")})
	}
	if r.Len() != 10 || r.asked.Taken() != 0 {
		t.Errorf("%d topics, %d of them asked for", r.Len(), r.asked.Taken())
	}
}

// Memory is bounded over all topics, and those that nobody watches give first. Logs without rules
// leave that to the Set, with the same result.
func TestTopicsShareMemory(t *testing.T) {
	for _, rules := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			const budget = 1 << 20
			c := Config{Memory: budget}
			var plain *cluster.Node
			if !rules {
				plain = cluster.New("alone", nil)
				plain.Alone, plain.Limits, c.Logs = true, ringbuf.Limits{Events: 4096, Bytes: 1 << 20}, plain
			}
			r := newTestSet(t, c)
			if !rules {
				r.node = plain
				runNode(t, plain, r.Set)
			}
			const topics = 150
			payload := []byte(strings.Repeat("x", 1000))
			defer join(t, r, "t/0", Start{}).Close(nil)
			for i := range topics {
				for range 40 {
					mustPublish(t, r, fmt.Sprint("t/", i), sse.Event{Data: payload})
					if synctest.Wait(); r.usage().Bytes > budget {
						t.Fatalf("%d bytes in memory", r.usage().Bytes)
					}
				}
				time.Sleep(time.Minute)
			}
			kept, sum := make([]int, topics), 0
			for i := range kept {
				ring := r.find(fmt.Sprint("t/", i)).ring()
				if kept[i] = ring.Len(); kept[i] > 0 {
					sum += ring.Footprint()
				}
			}
			if got := r.usage().Bytes; got > sum || got < sum*9/10 {
				t.Errorf("%d bytes are accounted for %d", got, sum)
			}
			if kept[0] != 40 || kept[topics-1] == 0 || slices.Max(kept[1:topics/3]) > 0 {
				t.Errorf("the watched topic must keep all events, the newest some, and the oldest none: %v", kept)
			}
			// Their heads are known still.
			head := r.find("t/3").ring().Head().String()
			s := join(t, r, "t/3", Start{After: head})
			stream, _ := pull(s, 1<<20)
			if strings.Contains(string(stream), "freshet.gap") {
				t.Errorf("one at the head was told of a gap: %s", stream)
			}
		})
	}
}

func TestTopicsAgeAndAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestSet(t, Config{Age: time.Hour}, func(n *cluster.Node) { n.Forget = 3 * time.Hour })
		ctx, stop := context.WithCancel(t.Context())
		over := make(chan struct{})
		defer stop()
		go func() {
			defer close(over)
			r.Run(ctx)
		}()
		publishNumbers(t, r, "t", 1, 3)
		id := mustPublish(t, r, "t", sse.Event{Data: []byte("4")})
		time.Sleep(30 * time.Minute)
		publishNumbers(t, r, "t", 5, 6)
		time.Sleep(30*time.Minute + expireEvery)
		synctest.Wait()
		s := join(t, r, "t", Start{From: FromOldest})
		stream, _ := pull(s, 1<<20)
		s.Close(nil)
		wantScript(t, stream, "open 4", "5", "6")
		time.Sleep(30*time.Minute + expireEvery)
		synctest.Wait()
		s = join(t, r, "t", Start{After: id})
		stream, _ = pull(s, 1<<20)
		s.Close(nil)
		wantScript(t, stream, "open 4", "gap evicted")
		if n := r.Len(); n != 1 {
			t.Fatalf("%d topics", n)
		}
		head := r.find("t")
		first := head.ring().Head()
		r.release(head)

		time.Sleep(3*time.Hour + expireEvery)
		synctest.Wait()
		if n := r.Len(); n != 0 {
			t.Fatalf("%d topics", n)
		}
		if m := r.usage().Bytes; m != 0 {
			t.Errorf("%d bytes for nothing", m)
		}
		// If it comes back, its positions are others.
		publishNumbers(t, r, "t", 1, 9)
		s = join(t, r, "t", Start{After: first.String()})
		stream, _ = pull(s, 1<<20)
		if !strings.Contains(script(stream), "gap unknown\n1\n") {
			t.Errorf("a position of the former topic was taken for one of the new: %s", stream)
		}
		s.Close(nil)
		stop()
		<-over
	})
}

// What is asked for is never older than the age, though nobody swept.
func TestTopicsAgeIsExact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestSet(t, Config{Age: time.Hour})
		publishNumbers(t, r, "t", 1, 3)
		time.Sleep(time.Hour + time.Second)
		s := join(t, r, "t", Start{From: FromOldest})
		stream, _ := pull(s, 1<<20)
		wantScript(t, stream, "open 3")
		s.Close(nil)
	})
}

// A client comes back when the next events are too old, but not evicted yet. It gets all others.
func TestTopicsAgeWhileAClientWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestSet(t, Config{Age: time.Hour})
		id := mustPublish(t, r, "t", sse.Event{Data: []byte("1")})
		publishNumbers(t, r, "t", 2, 3)
		time.Sleep(30 * time.Minute)
		publishNumbers(t, r, "t", 4, 6)
		time.Sleep(30*time.Minute + time.Second)
		s := join(t, r, "t", Start{After: id})
		synctest.Wait() // now they are evicted
		stream, _ := pull(s, 1<<20)
		wantScript(t, stream, "open 1", "gap evicted", "4", "5", "6")
		s.Close(nil)
	})
}

// The node keeps events for a day here, so only the resume itself can leave them out.
func TestResumeRespectsTheAgeBeforeEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestSet(t, Config{})
		r.rules.Store(&ringbuf.Rules{Default: ringbuf.Rule{Limits: ringbuf.Limits{Age: time.Hour}}})
		first := mustPublish(t, r, "t", sse.Event{Data: []byte("1")})
		second := mustPublish(t, r, "t", sse.Event{Data: []byte("2")})
		time.Sleep(time.Hour + time.Second)
		publishNumbers(t, r, "t", 3, 3)
		if n := r.events("t").Len(); n != 3 {
			t.Fatalf("the log has %d of 3 events: this shows nothing", n)
		}
		for id, want := range map[string][]string{first: {"open 1", "gap evicted", "3"}, second: {"open 2", "3"}} {
			s := join(t, r, "t", Start{After: id})
			stream, _ := pull(s, 1<<20)
			wantScript(t, stream, want...)
			s.Close(nil)
		}
	})
}

// Publishers, subscribers, ends and sweeps at once: counts come out even.
func TestTopicsTogether(t *testing.T) { synctest.Test(t, testTopicsTogether) }

func testTopicsTogether(t *testing.T) {
	r := newTestSet(t, Config{Memory: 64 << 10, Topics: 40}, func(n *cluster.Node) { n.Limits.Events, n.Limits.Bytes = 50, 16<<10 })
	var joined atomic.Int64
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 500 {
				name := fmt.Sprint("t/", rand.IntN(50))
				switch rand.IntN(10) {
				case 0:
					_ = r.node.End(t.Context(), name)
				case 1:
					r.expire(time.Now().Add(25 * time.Hour))
				case 2, 3:
					if s, err := ask(t, r.Set, name, Start{From: FromOldest}, Client{}); err == nil {
						joined.Add(1)
						s.Close(nil)
					}
				default:
					body := []byte("data: " + strings.Repeat("x", rand.IntN(2000)) + "\n")
					_, _, _, _ = r.node.Commit(t.Context(), name, "", 1, []ringbuf.Entry{{Body: body, Commit: time.Now()}})
				}
			}
		})
	}
	all.Wait()
	synctest.Wait() // until the node has evicted what it was asked to
	var count int
	for i := range r.shards {
		sh := &r.shards[i]
		for _, topic := range sh.byName {
			count++
			holders := int32(0)
			if topic.kept {
				holders = 1
			}
			if topic.users != holders || topic.audience.present != 0 || !reflect.ValueOf(&topic.audience.waiting).Elem().FieldByName("all").IsNil() {
				t.Errorf("topic %s has %d users, %d present", topic.name, topic.users, topic.audience.present)
			}
		}
	}
	if count != r.Len() || r.usage().Bytes > 64<<10 {
		t.Errorf("%d topics are counted as %d, of %d bytes", count, r.Len(), r.usage().Bytes)
	}
	if joined.Load() != r.left.Load() {
		t.Errorf("%d subscribers came, %d left", joined.Load(), r.left.Load())
	}
}

// For Logs without rules: a topic that has given all its events can give again. The order is by
// commit time, although a relay reads the events of many hours from its history within a second.
func TestTrimmerOrder(t *testing.T) {
	logs := newFakeLogs()
	r := newTestSet(t, Config{Logs: logs})
	now, heads := time.Now(), map[string]uint64{}
	for round := range 2 {
		for i, name := range []string{"busy", "idle", "busy"} {
			heads[name]++
			e := at(7, heads[name], "x")
			e.Commit = now.Add(time.Duration(3*round+i-6) * time.Hour)
			logShow(r, name, []placed{e})
		}
		for _, want := range []string{"idle", "busy"} {
			next := r.trimmer.queue.Next(1, 0).Owner
			next.trimNext()
			r.LogTrimmed(next.name)
			if next.name != want || logs.rings[want].Len() > 0 {
				t.Fatalf("%s gave way, and %s has %d events", next.name, want, logs.rings[want].Len())
			}
		}
		if r.usage().Bytes != 0 {
			t.Errorf("%d bytes for nothing", r.usage().Bytes)
		}
	}
}

// BenchmarkEndedAnswers prints the memory of a topic that has ended: an answer of a language model, in 300 events of a few letters. A hundred
// thousand of them a day are normal.
func BenchmarkEndedAnswers(b *testing.B) {
	const words = 300
	r := newTestSet(b, Config{Memory: 1 << 40})
	before := heap()
	answers, text := 0, 0
	for b.Loop() {
		name := fmt.Sprint("answers/", answers)
		for range words {
			mustPublish(b, r, name, sse.Event{Data: []byte("word")})
		}
		if err := r.node.End(b.Context(), name); err != nil {
			b.Fatal(err)
		}
		answers++
		text += words * len("data: word\n\n")
	}
	taken := float64(heap() - before)
	b.ReportMetric(taken/float64(answers), "B/answer")
	b.ReportMetric(taken/float64(text), "x-its-text")
	b.ReportMetric(taken/float64(r.usage().Bytes), "x-counted")
}
