package topic

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"freshet/cluster"
	"freshet/origin/sse"
	"freshet/relay/push"
	"freshet/ringbuf"
)

// inflate decodes what a gzip stream has sent so far; ended says that its trailer is there.
func inflate(t interface{ Fatalf(string, ...any) }, p []byte) (text []byte, ended bool) {
	z, err := gzip.NewReader(bytes.NewReader(p))
	if err != nil {
		t.Fatalf("the header: %v", err)
	}
	text, err = io.ReadAll(z)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatalf("after %d bytes: %v", len(text), err)
	}
	return text, err == nil
}

// follower pulls one stream, in one form.
type follower struct {
	push.Body
	got  []byte
	over bool
}

func (f *follower) pull(max, times int) {
	for ; times > 0 && !f.over; times-- {
		p, end := f.Next(max)
		f.got = append(f.got, p...)
		if f.over = end; len(p) == 0 {
			return
		}
	}
}

// joinGzip makes a subscriber with gzip.
func joinGzip(t tester, s *testSet, name string, from Start) *gzipSubscriber {
	t.Helper()
	return joinAs(t, s, name, from, Client{Gzip: true}).(*gzipSubscriber)
}

// TestGzipHasTheSameText has two subscribers follow the same topic, one of them with gzip. At rest they have seen the
// same bytes, but for the jitter of their retry and the gaps of those who were lapped.
func TestGzipHasTheSameText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		deflater, err := ringbuf.NewDeflater(ringbuf.Compression{Window: 512, Memory: 4 << 20})
		if err != nil {
			t.Fatal(err)
		}
		r := newTestSet(t, Config{Deflater: deflater}, keepEvents(40))
		if rapid.Bool().Draw(t, "no room to hold") {
			r.copies.most = 0
		}
		other := join(t, r, "t", Start{}) // keeps the topic from being forgotten
		defer other.Close(nil)
		topic := other.topic
		n := 0
		publish := func(k int) {
			for range k {
				n++
				data := fmt.Sprintf("%d %s", n, strings.Repeat("the ball is in ", rapid.IntRange(0, 60).Draw(t, "size")))
				mustPublish(t, r, "t", sse.Event{Type: "goal", Data: []byte(data)})
			}
		}
		publish(rapid.IntRange(0, 30).Draw(t, "before"))
		begin := Start{From: FromLast, Last: rapid.IntRange(0, 40).Draw(t, "last")}
		if ring := topic.ring(); rapid.Bool().Draw(t, "resume") {
			begin = Start{After: ring.ID(ring.Before(ring.Last(begin.Last))), Last: begin.Last}
		}
		plain, zipped := join(t, r, "t", begin), joinGzip(t, r, "t", begin)
		all := []*follower{{Body: plain}, {Body: zipped}}
		lapped := false
		prompt := rapid.Bool().Draw(t, "prompt") // otherwise the first events can be evicted before they are read, without a gap
		if prompt {
			for _, f := range all {
				f.pull(1<<10, 2) // the opening block, and an event
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"publish": func(t *rapid.T) { publish(rapid.IntRange(1, 20).Draw(t, "n")) },
			"pull": func(t *rapid.T) {
				f := all[rapid.IntRange(0, 1).Draw(t, "who")]
				f.pull(rapid.IntRange(1, 3000).Draw(t, "max"), rapid.IntRange(1, 50).Draw(t, "times"))
			},
			"heartbeat": func(t *rapid.T) {
				f := all[1]
				f.got = append(f.got, f.Heartbeat(1<<10)...)
			},
			"lose the forms": func(t *rapid.T) { topic.expire(time.Now()) },
		})
		ending := rapid.Bool().Draw(t, "end")
		if ending {
			topic.ended.Store(true)
			topic.end.reached.Store(ranks)
		}
		for _, f := range all {
			f.pull(1<<14, 1<<30)
		}
		text, trailer := inflate(t, all[1].got)
		torn := plain.ending() == EndingLoss || zipped.ending() == EndingLoss
		for _, b := range [][]byte{all[0].got, text} {
			lapped = lapped || strings.Contains(script(b), "gap")
		}
		if prompt && !torn && !lapped {
			if diff := cmp.Diff(script(all[0].got), script(text)); diff != "" {
				t.Fatalf("(-identity +gzip)\n%s", diff)
			}
		}
		if prompt && !torn && !strings.Contains(script(text), "gap") && trailer != ending {
			t.Fatalf("a trailer: %v; the end: %v", trailer, ending)
		}
		last := 0
		for _, e := range decode(text) {
			if k, _, ok := strings.Cut(string(e.Data), " "); ok && e.Type == "goal" {
				if i, err := strconv.Atoi(k); err != nil || i <= last {
					t.Fatalf("event %d after %d: %v", i, last, err)
				} else {
					last = i
				}
			}
		}
		if !torn && last != n && n > 0 && begin.Last > 0 {
			t.Fatalf("the last event is %d, not %d", last, n)
		}
		for _, f := range all {
			f.Close(nil)
		}
		if held, streams := r.copies.taken.Load(), r.metrics.gzipSubscribers.Load(); held != 0 || streams != 0 {
			t.Fatalf("%d bytes and %d streams are left", held, streams)
		}
	})
}

// A topic gives back the memory of its compressed events when its events are too old, and when it is forgotten.
// Otherwise that memory would be used up for ever, and no topic would be compressed any more.
func TestGzipMemoryComesBack(t *testing.T) {
	for name, age := range map[string]time.Duration{"too old": time.Hour, "forgotten": 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				deflater, err := ringbuf.NewDeflater(ringbuf.Compression{Memory: 4 << 20}) // no room for more coders
				if err != nil {
					t.Fatal(err)
				}
				before := deflater.Stats().Held
				r := newTestSet(t, Config{Age: age, Deflater: deflater}, func(n *cluster.Node) { n.Forget = time.Second })
				s := joinGzip(t, r, "t", Start{})
				publishNumbers(t, r, "t", 1, 100)
				pull(s, 1<<14)
				if deflater.Stats().Held == before {
					t.Fatal("the events were not compressed")
				}
				if age < 2*time.Hour {
					time.Sleep(2 * time.Hour)
					r.expire(time.Now())
				} else {
					s.Close(nil)
					time.Sleep(time.Minute)
				}
				synctest.Wait()
				if held := deflater.Stats().Held; held != before {
					t.Errorf("%d bytes are left", held-before)
				}
			})
		})
	}
}

// A replay was compressed before, or is sent as it is: event loops call Next, and compress only new events.
func TestGzipNextCompressesNoReplay(t *testing.T) {
	r := newTestSet(t, Config{})
	publishNumbers(t, r, "t", 1, 3000)
	s := joinGzip(t, r, "t", Start{From: FromOldest})
	before := r.config.Deflater.Stats()
	f := &follower{Body: s}
	f.pull(1<<14, 1<<30)
	if after := r.config.Deflater.Stats(); after != before {
		t.Errorf("compressed: %+v before, %+v after", before, after)
	}
	text, _ := inflate(t, f.got)
	if n := bytes.Count(text, []byte("data: ")); n != 3000 {
		t.Errorf("%d events came, not 3000", n)
	}
	s.Close(nil)
}

// There is one for each viewer, so it must stay in the allocator's size class of 64 bytes.
func TestGzipSubscriberIsSmall(t *testing.T) {
	const class = 64
	if size := unsafe.Sizeof(gzipSubscriber{}); size > class {
		t.Errorf("a gzipSubscriber has %d bytes, more than %d", size, class)
	}
}

// In step, with nothing private left, all that a subscriber with gzip holds is itself.
func TestGzipMemoryPerSubscriber(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	runIsolated(t, testGzipMemoryPerSubscriber)
}

func testGzipMemoryPerSubscriber(t *testing.T) {
	const many = 10_000
	r := newTestSet(t, Config{})
	publishNumbers(t, r, "t", 1, 500)
	last := Start{From: FromLast, Last: 300}
	measure := func(join func() push.Body) float64 {
		warm := join() // makes what all share
		all := make([]push.Body, many)
		synctest.Wait()
		before := heap()
		for i := range all {
			all[i] = join()
			for {
				if p, _ := all[i].Next(1 << 14); p == nil {
					break
				}
			}
		}
		each := float64(heap()-before) / many
		runtime.KeepAlive(warm)
		runtime.KeepAlive(all)
		return each
	}
	plain := measure(func() push.Body { return join(t, r, "t", last) })
	zipped := measure(func() push.Body { return joinGzip(t, r, "t", last) })
	t.Logf("%.1f bytes a subscriber, %.1f with gzip", plain, zipped)
	const nextSizeClass = 16 // for the checksum
	if zipped > (plain+nextSizeClass)*1.05 {
		t.Errorf("a subscriber with gzip holds %.1f bytes, one without %.1f", zipped, plain)
	}
}

func TestGzipNextAllocatesNothing(t *testing.T) {
	r := newTestSet(t, Config{})
	s := joinGzip(t, r, "t", Start{})
	publishNumbers(t, r, "t", 1, 1000)
	for {
		if p, _ := s.Next(1 << 14); p == nil {
			break
		}
	}
	from := s.topic.ring().Last(10)
	if n := testing.AllocsPerRun(100, func() {
		s.cursor = from
		s.Next(1 << 14)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
	s.Close(nil)
}

// BenchmarkGzipSubscriberNext beside BenchmarkSubscriberNext: what a delivery costs before the socket.
func BenchmarkGzipSubscriberNext(b *testing.B) {
	r := newTestSet(b, Config{})
	s := joinGzip(b, r, "t", Start{})
	publishNumbers(b, r, "t", 1, 1000)
	for {
		if p, _ := s.Next(1 << 14); p == nil {
			break
		}
	}
	from := s.topic.ring().Last(1)
	b.ReportAllocs()
	for b.Loop() {
		s.cursor = from
		s.Next(16 << 10)
	}
	b.StopTimer()
	s.Close(nil)
}

func (s *Subscriber) ending() Ending {
	if s.stream == nil {
		return notEnding
	}
	return s.stream.ending
}
