package topic

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"runtime"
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

// heap returns the bytes that are in use. Garbage made during a collection survives it, so heap
// repeats while the timers of topics are firing.
func heap() int {
	runtime.GC() // the next one frees what finalizers held
	var before, after runtime.MemStats
	for range 100 {
		runtime.ReadMemStats(&before)
		runtime.GC()
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc < 64<<10 {
			break
		}
	}
	return int(after.HeapAlloc)
}

// A hundred thousand topics are taken. One more that is published to takes the place of one that is idle.
func TestTopicsAreBounded(t *testing.T) {
	const most = 100_000
	r := newTestSet(t, Config{})
	before := heap()
	for i := range most {
		mustPublish(t, r, fmt.Sprint("t/", i), sse.Event{Data: []byte("a goal, perhaps")})
	}
	each := (heap() - before) / most
	t.Logf("%d bytes a topic of one event", each)
	if each > 2400 {
		t.Errorf("a topic of one event takes %d bytes", each)
	}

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

// Memory is bounded over all topics, and the least recently used give first.
func TestTopicsShareMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget = 1 << 20
		r := newTestSet(t, Config{Memory: budget}, func(n *cluster.Node) { n.Limits.Bytes = budget / 4 })
		payload := []byte(strings.Repeat("x", 1000))
		for i := range 20 {
			for range 200 {
				mustPublish(t, r, fmt.Sprint("t/", i), sse.Event{Data: payload})
				if m := r.memory.Load(); m > budget {
					t.Fatalf("%d bytes in memory", m)
				}
			}
			time.Sleep(time.Minute)
			if i >= 1 { // somebody reads the first topic again and again
				join(t, r, "t/0", Start{}).Close(nil)
			}
			time.Sleep(time.Minute)
		}
		kept := make([]int, 20)
		sum := int64(0)
		for i := range kept {
			topic := r.find(fmt.Sprint("t/", i))
			kept[i] = topic.ring().Len()
			sum += int64(topic.ring().Footprint())
		}
		if sum != r.memory.Load() {
			t.Errorf("%d bytes are accounted for %d", r.memory.Load(), sum)
		}
		if kept[0] == 0 || kept[19] != 200 {
			t.Errorf("those used last gave their history: %v", kept)
		}
		for i := 1; i < 15; i++ {
			if kept[i] != 0 {
				t.Errorf("topic %d keeps %d events, though others were used later: %v", i, kept[i], kept)
			}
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
		if m := r.memory.Load(); m != 0 {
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
	var memory int64
	for i := range r.shards {
		sh := &r.shards[i]
		linked := 0
		for _, topic := range sh.byName {
			count++
			memory += topic.footprint.Load()
			holders := 0
			if topic.kept {
				holders = 1
			}
			if topic.users != holders || topic.audience.present != 0 || !reflect.ValueOf(&topic.audience.waiting).Elem().FieldByName("all").IsNil() {
				t.Errorf("topic %s has %d users, %d present", topic.name, topic.users, topic.audience.present)
			}
			if topic.ring().Len() > 0 && !topic.linked {
				t.Errorf("topic %s has history and is not on the list", topic.name)
			}
			if topic.linked {
				linked++
			}
		}
		for topic := sh.oldest; topic != nil; topic = topic.newer {
			linked--
		}
		if linked != 0 {
			t.Errorf("the list of shard %d is off by %d", i, linked)
		}
	}
	if count != r.Len() || memory != r.memory.Load() {
		t.Errorf("%d topics of %d bytes are counted as %d of %d", count, memory, r.Len(), r.memory.Load())
	}
	if joined.Load() != r.left.Load() {
		t.Errorf("%d subscribers came, %d left", joined.Load(), r.left.Load())
	}
}

// A topic that has given all its history, and gets some again at once, can give
// again.
func TestTopicsGiveTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // all in one second
		r := newTestSet(t, Config{})
		for range 2 {
			publishNumbers(t, r, "t", 1, 10)
			topic := r.leastUsed()
			if topic == nil {
				t.Fatal("nobody has anything to give")
			}
			topic.evictHalf()
			r.releaseTrimmed(topic)
			synctest.Wait()
			if topic.ring().Len() != 0 || r.leastUsed() != nil {
				t.Fatal("it has something left")
			}
		}
	})
}

// A relay reads the events of many hours from its history within a second. The topic that got the last one is still the
// last to give way.
func TestTopicsGiveInOrderAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestSet(t, Config{Logs: newFakeLogs()})
		now := time.Now()
		for i, name := range []string{"busy", "idle", "busy"} {
			e := at(7, uint64(i/2+1), "x")
			e.Commit = now.Add(time.Duration(i-3) * time.Hour)
			logShow(r, name, []placed{e})
			time.Sleep(time.Millisecond)
		}
		least := r.leastUsed()
		defer r.release(least)
		if least.name != "idle" {
			t.Errorf("the topic that gives way first is %s", least.name)
		}
	})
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
	b.ReportMetric(taken/float64(r.memory.Load()), "x-counted")
}
