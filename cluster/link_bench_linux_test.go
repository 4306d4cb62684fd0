package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/cluster/internal/link"
	"freshet/cluster/internal/linktest"
)

// processTime returns the CPU time of this process.
func processTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkLink sends events over a link, in groups of different sizes, compressed and not. It uses TLS on loopback. Bytes are
// those of the link, without TLS and TCP. CPU time is that of both ends together.
func BenchmarkLink(b *testing.B) {
	frames, size := linktest.Frames(4096)
	messages := make([]agree.Message, len(frames))
	for i, f := range frames {
		m, err := agree.ParseMessage(f[4:], 0)
		if err != nil {
			b.Fatal(err)
		}
		messages[i] = m
	}
	for _, together := range []int{1, 16, 256} {
		var plain float64 // CPU
		for _, compress := range []bool{false, true} {
			b.Run(fmt.Sprintf("events=%d/compress=%v", together, compress), func(b *testing.B) {
				arrived := make(chan struct{}, len(messages))
				from := benchLinks(b, !compress, func() { arrived <- struct{}{} })
				began := processTime()
				sent, text := from.Status().Sent, from.Status().SentText
				for b.Loop() {
					for i, m := range messages {
						from.Queue(m)
						if (i+1)%together == 0 {
							from.Flush()
							for range together {
								<-arrived
							}
						}
					}
				}
				events := float64(b.N * len(messages))
				cpu := float64((processTime() - began).Nanoseconds()) / events / 1e3
				if !compress {
					plain = cpu
				}
				b.ReportMetric(float64(from.Status().Sent-sent)/events, "B/event")
				b.ReportMetric(float64(from.Status().SentText-text)/float64(from.Status().Sent-sent), "factor")
				b.ReportMetric(cpu, "cpu-us/event")
				b.ReportMetric(cpu/plain, "cpu-x-plain")
				if n := float64(size) / float64(len(frames)); float64(from.Status().SentText-text)/events < n {
					b.Errorf("fewer bytes than the events have, %.0f", n)
				}
			})
		}
	}
}

// benchLinks links two relays, and returns the dialer's end. received is called for each message at the other end.
func benchLinks(b *testing.B, plain bool, received func()) *link.Link {
	a := starOfLinks(b, 1, func(ls *Links) {
		ls.region, ls.uncompressed = ls.name, plain
		ls.onMessages = func(_ string, batch []agree.Message) {
			for range batch {
				received()
			}
		}
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.peers["b0"].link
}

// starOfLinks links one relay to n others, and returns it.
func starOfLinks(b *testing.B, n int, set func(*Links)) *Links {
	ctx, cancel := context.WithCancel(b.Context())
	up := make(chan struct{}, 2*n)
	var all []*Links
	var members []Member
	var running sync.WaitGroup
	b.Cleanup(func() {
		cancel()
		running.Wait()
	})
	for i := range n + 1 {
		name := "a"
		if i > 0 {
			name = fmt.Sprint("b", i-1)
		}
		id, err := deriveIdentity(name, "", [][]byte{make([]byte, 32)})
		if err != nil {
			b.Fatal(err)
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		ls := &Links{
			name: name, identity: id, log: slog.New(slog.DiscardHandler), dial: system{}.Dial, peers: map[string]*peer{}, records: map[string]*peerRecord{},
			onUp: func(string) { up <- struct{}{} }, onDown: func(string) {}, onMessages: func(string, []agree.Message) {},
		}
		set(ls)
		all = append(all, ls)
		members = append(members, Member{Member: agree.Member{Name: name}, Link: l.Addr().String()})
		running.Go(func() { ls.run(ctx, l) })
	}
	all[0].setPeers(ctx, members)
	for range 2 * n {
		<-up
	}
	return all[0]
}

// BenchmarkIdleLinks measures what a link costs that carries only pings. One relay has links to 100 others, all in this process. The result is
// for one end. Among forty relays, idle links take 3 MiB and 0.5% of a core; extrapolated to 1,000, they take 77 MiB and 0.13 cores.
func BenchmarkIdleLinks(b *testing.B) {
	const links = 100
	for range b.N {
		empty := heapBytes()
		began := processTime()
		starOfLinks(b, links, func(*Links) {})
		b.ReportMetric(float64((processTime()-began).Microseconds())/links/2, "cpu-us/handshake")
		<-time.After(2 * time.Second) // so that the garbage of the handshakes is collected
		b.ReportMetric(float64(heapBytes()-empty)/links/2/1024, "KiB/link")
		const watch = 5 * time.Second
		began = processTime()
		<-time.After(watch)
		b.ReportMetric(float64((processTime()-began).Microseconds())/links/2/watch.Seconds(), "cpu-us/link/s")
	}
}
