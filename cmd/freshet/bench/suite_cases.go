//go:build linux

package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/internal/measure"
	"freshet/origin"
)

// Rows with which other rows are compared.
const (
	sentAtOnce      = "1,000 TLS h2 connections, 200 events/s"
	tenStreams      = "1,000 TLS h2 connections, ten streams each"
	fullPace        = "10,000 TLS h2 connections, 5 changes of a score a second"
	idleConnections = "10,000 idle TLS h2 connections"
	idleStreams     = "100,000 idle streams"
	manyTopics      = "10,000 active topics, a stream each"
)

var suiteCases = []suiteCase{
	{name: "1,000 TLS h2 connections, 1 stream each", load: Load{Connections: 1000, Rate: 20}, judge: againstKernel(1.6)},
	{name: "10 connections x 100 streams", load: Load{Connections: 10, Streams: 100, Rate: 20}, judge: cpuAtMost(0.7)},
	{name: "10 connections x 1,000 streams", load: Load{Connections: 10, Streams: 1000, Rate: 50}, judge: cpuAtMost(0.3)},
	{name: "100 connections x 1,000 streams", load: Load{Connections: 100, Streams: 1000, Rate: 11}, judge: cpuAtMost(0.3)},
	{name: "another topic beside 500,000 streams", load: Load{Connections: 500, Streams: 1000, Rate: 1, Beside: true}, judge: otherTopic},
	{name: sentAtOnce, load: Load{Connections: 1000, Rate: 200}, judge: delivered},
	{name: "the same with topics.coalesce 10ms", load: Load{Connections: 1000, Rate: 200}, settings: []string{"topics.coalesce=10ms"}, judge: coalesced},
	{name: "replay of 1,000 events to 10,000 streams", load: Load{Connections: 10, Streams: 1000, Replay: 1000, Beside: true, Duration: 2 * time.Second}, judge: replayed},
	{name: "10,000 HTTP/1.1 subscribers", load: Load{Connections: 10_000, Protocol: "h1", Rate: 5}, judge: delivered},

	{name: tenStreams, load: Load{Connections: 1000, Streams: 10, Topics: 10, Rate: 20, Idle: idleTime}, judge: delivered},
	{name: "1,000 TLS h2 connections, a stream of ten topics each", load: Load{Connections: 1000, Topics: 10, Together: true, Rate: 20, Idle: idleTime}, judge: together},
	{name: fullPace, load: Load{Connections: 10_000, Rate: 5, Keys: 1, Duration: 10 * time.Second}, judge: delivered},
	{name: fullPace + ", every=1s", load: Load{Connections: 10_000, Rate: 5, Keys: 1, Every: "1s", Duration: 10 * time.Second}, judge: paced},

	{name: unfiltered, load: Load{Connections: 2000, Topics: 100, Keys: 50, Rate: 2000, Idle: idleTime}, settings: watchSettings, judge: delivered},
	{name: filtered, load: watching(Load{Connections: 2000, Idle: idleTime}, 0), settings: watchSettings, judge: filterCost(1.3, 2)},
	{name: "watchlist: 2,000 TLS viewers of 50 keys of 50,000, as many matches", load: watching(Load{Connections: 2000, Idle: idleTime}, 45_000), settings: watchSettings, judge: cpuAgainst(filtered, 1.2)},
	{name: "watchlist: 10,000 TLS viewers of 50 keys of 5,000, every=1s", load: watching(Load{Connections: 10_000, Every: "1s"}, 0), settings: watchSettings, judge: writeASecond},

	{name: "1,000 TLS h2 connections at a mirror", load: Load{Connections: 1000, Rate: 20, mirroring: atMirror}, judge: againstNoMirrors(1.1)},
	{name: "1,000 simulated mirrors of a relay", load: Load{Connections: 1000, Rate: 20, mirroring: asMirrors}, judge: againstNoMirrors(2)},

	{name: idleConnections, load: idle(Load{Connections: 10_000}), judge: memoryAtMost(10)},
	{name: idleStreams, load: idle(Load{Connections: 100, Streams: 1000}), judge: memoryAtMost(0.4)},
	{name: "1,000,000 idle streams", load: idle(Load{Connections: 1000, Streams: 1000, Burst: 1}), judge: memoryAtMost(0.4)},

	{name: "10,000 streams with gzip beside 10,000 without, 100 a connection", load: Load{Connections: 100, Streams: 200, Rate: 20, Pair: true}, judge: gzipCPU(1.1)},
	{name: "10,000 streams with gzip beside 10,000 without, 1 a connection", load: Load{Connections: 10_000, Streams: 2, Rate: 5, Pair: true}, judge: gzipCPU(1.1)},
	{name: idleConnections + " with gzip", load: idle(Load{Connections: 10_000, Gzip: true}), judge: gzipHeap(1.05, idleConnections)},
	{name: idleStreams + " with gzip", load: idle(Load{Connections: 100, Streams: 1000, Gzip: true}), judge: gzipHeap(1.05, idleStreams)},
	{name: manyTopics, load: active(Load{}), judge: topicHeap},
	{name: manyTopics + ", with gzip", load: active(Load{Gzip: true}), judge: gzipMemory(64)},
	{name: manyTopics + ", with gzip, compress.memory 16MiB", load: active(Load{Gzip: true}), settings: []string{"compress.memory=16MiB"}, judge: gzipMemory(16)},

	{name: "10,000 streams with a login beside 10,000 without, 100 a connection", load: login(Load{Connections: 100, Streams: 200, Rate: 20}), settings: loginSettings, judge: loginCPU(1.03)},
	{name: "10,000 streams with a login beside 10,000 without, 1 a connection", load: login(Load{Connections: 10_000, Streams: 2, Rate: 5}), settings: loginSettings, judge: loginCPU(1.03)},

	{name: "1,000 TLS WebSocket connections", load: Load{Protocol: "ws", Connections: 1000, Rate: 20}, judge: againstSSE(1.15)},
	{name: "10,000 TLS WebSocket connections", load: Load{Protocol: "ws", Connections: 10_000, Rate: 1}, judge: againstSSE(1.15)},

	{name: "1,000 HTTP/3 connections, 1 stream each", load: Load{Protocol: "h3", Connections: 1000, Rate: 20, Idle: idleTime}, judge: againstPlainHTTP3(24, 80)},
	{name: "10 HTTP/3 connections x 100 streams", load: Load{Protocol: "h3", Connections: 10, Streams: 100, Rate: 20}, judge: againstPlainHTTP3(4, 0)},
}

const idleTime = 15 * time.Second // then the relay has freed the memory of the handshakes

// idle measures streams without events. Afterwards each stream gets a burst. By default, that is long enough for a
// compressed stream to change from uncompressed text to shared blocks.
func idle(l Load) Load {
	l.Burst = cmp.Or(l.Burst, 25)
	l.Rate, l.Idle, l.Warmup, l.Duration = float64(l.Burst), idleTime, time.Second, 2*time.Second
	return l
}

// active gives each of 10,000 topics 20 events.
func active(l Load) Load {
	l.Connections, l.Streams, l.Topics = 100, 100, 10_000
	l.Rate, l.Burst, l.Duration = 20_000, 20, 10*time.Second
	return l
}

const loginSecret = "thirty-two-bytes-that-nobody-knows"

var loginSettings = []string{"access.secret=" + loginSecret, "access.public=bench/*"}

// login lets every other stream read a private topic.
func login(l Load) Load {
	token, err := origin.Token{Read: []string{"private/*"}, Expires: time.Now().Add(24 * time.Hour)}.Sign(loginSecret)
	if err != nil {
		panic(err) // the token is valid
	}
	l.Pair, l.Login = true, token
	return l
}

func cpuAtMost(us float64) judge {
	return func(_ context.Context, _ *Suite, r *Result) (verdict, error) {
		measured := fmt.Sprintf("%.2f us a delivery (generator %.2f), %.0f deliveries/s, p99 %s", r.ServerCPU, r.ClientCPU, r.DeliveryRate, human(r.LatencyP99))
		return verdict{measured, fmt.Sprintf("<= %.1f us", us), r.ServerCPU <= us}, nil
	}
}

func memoryAtMost(kib float64) judge {
	return func(_ context.Context, _ *Suite, r *Result) (verdict, error) {
		each := r.MemoryPerSubscriber / 1024
		return verdict{fmt.Sprintf("%.2f KiB each", each), fmt.Sprintf("<= %.1f KiB", kib), each <= kib}, nil
	}
}

// inOrder is the aim of rows that have no other. It is always reached: a load that misses it has no result.
const inOrder = "every event in order"

func delivered(_ context.Context, _ *Suite, r *Result) (verdict, error) {
	return verdict{fmt.Sprintf("%.2f us a delivery, p99 %s", r.ServerCPU, human(r.LatencyP99)), inOrder, true}, nil
}

func replayed(_ context.Context, _ *Suite, r *Result) (verdict, error) {
	measured := fmt.Sprintf("%.0f events/s, %.2f us each; another topic's live events meanwhile: p99 %s", r.DeliveryRate, r.ServerCPU, human(r.Beside.LatencyP99))
	return verdict{measured, inOrder, true}, nil
}

func otherTopic(_ context.Context, _ *Suite, r *Result) (verdict, error) {
	measured := fmt.Sprintf("other topic p99 %s, worst %s; huge topic p99 %s", human(r.Beside.LatencyP99), human(r.Beside.LatencyMax), human(r.LatencyP99))
	return verdict{measured, "far below the huge topic's", r.Beside.LatencyP99 < r.LatencyP99}, nil
}

func coalesced(ctx context.Context, s *Suite, r *Result) (verdict, error) {
	without := s.found[sentAtOnce]
	if without == nil {
		return delivered(ctx, s, r)
	}
	measured := fmt.Sprintf("%.2f us a delivery = %.2fx that without, p99 %s", r.ServerCPU, r.ServerCPU/without.ServerCPU, human(r.LatencyP99))
	return verdict{measured, "less CPU", r.ServerCPU < without.ServerCPU}, nil
}

// together compares a stream of ten topics with ten streams.
func together(ctx context.Context, s *Suite, r *Result) (verdict, error) {
	apart := s.found[tenStreams]
	if apart == nil {
		return delivered(ctx, s, r)
	}
	measured := fmt.Sprintf("%.2f us a delivery = %.2fx that of ten streams, %.2f KiB a connection = %.2fx",
		r.ServerCPU, r.ServerCPU/apart.ServerCPU, r.MemoryPerConnection/1024, r.MemoryPerConnection/apart.MemoryPerConnection)
	return verdict{measured, inOrder, true}, nil
}

// paced compares a pace with none. Both count the events that were published.
func paced(ctx context.Context, s *Suite, r *Result) (verdict, error) {
	full := s.found[fullPace]
	if full == nil {
		return delivered(ctx, s, r)
	}
	measured := fmt.Sprintf("%.2f us for each change = %.2fx that without", r.ServerCPU, r.ServerCPU/full.ServerCPU)
	return verdict{measured, "less CPU", r.ServerCPU < full.ServerCPU}, nil
}

// againstKernel compares with plain writes of the same size to the same number of sockets.
func againstKernel(limit float64) judge {
	return func(ctx context.Context, s *Suite, r *Result) (verdict, error) {
		const overhead = 9 + 5 + 1 + 16 // header of a DATA frame; header, type and tag of a TLS record (RFC 8446, section 5.2)
		write, err := measure.PlainWrite(ctx, r.Connections, int(r.BytesReceived/r.Delivered)+overhead, 20, max(1, int(20*s.Each.Seconds())))
		ratio := r.ServerCPU / write
		measured := fmt.Sprintf("%.2f us a delivery = %.2fx the kernel's %.2f us, p99 %s", r.ServerCPU, ratio, write, human(r.LatencyP99))
		return verdict{measured, fmt.Sprintf("<= %.1fx", limit), ratio <= limit}, err
	}
}

// gzipCPU compares the compressed streams of a relay with its other streams.
func gzipCPU(limit float64) judge {
	return func(_ context.Context, _ *Suite, r *Result) (verdict, error) {
		with, without := r.Gzip, r.Identity
		ratio := with.ServerCPU / without.ServerCPU
		measured := fmt.Sprintf("%.2f us a delivery = %.2fx the %.2f us without, %.0f B each = %.2fx, p99 %s and %s, %d streams decoded",
			with.ServerCPU, ratio, without.ServerCPU, with.Bytes, with.Bytes/without.Bytes, human(with.LatencyP99), human(without.LatencyP99), r.Decoded)
		return verdict{measured, fmt.Sprintf("<= %.1fx", limit), ratio <= limit}, nil
	}
}

// loginCPU compares the streams with a login with the others.
func loginCPU(limit float64) judge {
	return func(_ context.Context, _ *Suite, r *Result) (verdict, error) {
		ratio := r.Login.ServerCPU / r.Identity.ServerCPU
		measured := fmt.Sprintf("%.3f us a delivery = %.2fx the %.3f us without, p99 %s and %s",
			r.Login.ServerCPU, ratio, r.Identity.ServerCPU, human(r.Login.LatencyP99), human(r.Identity.LatencyP99))
		return verdict{measured, fmt.Sprintf("<= %.2fx", limit), ratio <= limit}, nil
	}
}

// gzipHeap compares the heap of a compressed stream with that of a stream in the named row.
func gzipHeap(limit float64, name string) judge {
	return func(_ context.Context, s *Suite, r *Result) (verdict, error) {
		plain := s.found[name]
		if plain == nil {
			return verdict{fmt.Sprintf("%.0f B of heap each", r.HeapPerSubscriber), inOrder, true}, nil
		}
		after := func(r *Result) float64 { return r.HeapPerSubscriber + float64(r.HeapOfEvents)/float64(r.Subscribers) }
		ratio := r.HeapPerSubscriber / plain.HeapPerSubscriber
		measured := fmt.Sprintf("%.0f B of heap each = %.3fx the %.0f B without, %.3fx after the events; resident %.2f KiB = %.2fx",
			r.HeapPerSubscriber, ratio, plain.HeapPerSubscriber, after(r)/after(plain), r.MemoryPerSubscriber/1024, r.MemoryPerSubscriber/plain.MemoryPerSubscriber)
		return verdict{measured, fmt.Sprintf("<= %.2fx", limit), ratio <= limit}, nil
	}
}

func topicHeap(_ context.Context, _ *Suite, r *Result) (verdict, error) {
	return verdict{fmt.Sprintf("%.1f KiB of heap for the %d events of each", r.heapOfTopic(), r.Published/uint64(r.Topics)), inOrder, true}, nil
}

// gzipMemory checks that compressed events stay within compress.memory.
func gzipMemory(mib int64) judge {
	return func(_ context.Context, s *Suite, r *Result) (verdict, error) {
		compared := ""
		if plain := s.found[manyTopics]; plain != nil {
			compared = fmt.Sprintf(" = %.2fx that without", r.heapOfTopic()/plain.heapOfTopic())
		}
		measured := fmt.Sprintf("%.1f KiB of heap for the %d events of each%s, %.1f MiB of it compressed, %d events refused",
			r.heapOfTopic(), r.Published/uint64(r.Topics), compared, float64(r.GzipMemory)/(1<<20), r.GzipRefused)
		return verdict{measured, fmt.Sprintf("<= %d MiB compressed", mib), 0 < r.GzipMemory && r.GzipMemory <= mib<<20}, nil
	}
}

// heapOfTopic returns the heap of a topic's events, in KiB.
func (r *Result) heapOfTopic() float64 { return float64(r.HeapOfEvents) / float64(r.Topics) / 1024 }

// againstPlainHTTP3 compares with a plain server under the same load. The plain server runs between two runs of
// freshet, so that other work of the machine affects both. The limits are for CPU, and for the memory of an idle
// connection; 0 = none.
func againstPlainHTTP3(us, kib float64) judge {
	return func(ctx context.Context, s *Suite, ours *Result) (verdict, error) {
		plain, err := s.loadPlainHTTP3(ctx, ours.load)
		if err != nil {
			return verdict{}, err
		}
		plain2, err := s.loadPlainHTTP3(ctx, ours.load)
		if err != nil {
			return verdict{}, err
		}
		ours2, err := s.load(ctx, ours.load)
		if err != nil {
			return verdict{}, err
		}
		cpu, plainCPU := (ours.ServerCPU+ours2.ServerCPU)/2, (plain.ServerCPU+plain2.ServerCPU)/2
		v := verdict{
			measured: fmt.Sprintf("%.1f us a delivery = %.2fx plain HTTP/3's %.1f us, p99 %s", cpu, cpu/plainCPU, plainCPU, human(max(ours.LatencyP99, ours2.LatencyP99))),
			aim:      fmt.Sprintf("<= %.0f us", us),
			reached:  cpu <= us,
		}
		if kib > 0 {
			idle, busy := ours.MemoryPerConnection/1024, ours.busyConnection/1024
			v.measured += fmt.Sprintf("; memory %.0f KiB at rest = %.2fx, %.0f KiB under load = %.2fx",
				idle, idle*1024/plain.MemoryPerConnection, busy, busy*1024/plain.busyConnection)
			v.aim += fmt.Sprintf(", <= %.0f KiB at rest", kib)
			v.reached = v.reached && idle <= kib
		}
		return v, nil
	}
}

// loadPlainHTTP3 runs the load against the plain server. That server loses events if a subscriber is slow, which is not
// an error here.
func (s *Suite) loadPlainHTTP3(ctx context.Context, l Load) (*Result, error) {
	cmd := child.Freshet(ctx, "bench", "-plain-http3")
	cmd.Stderr = s.Log
	server, err := child.Start(cmd)
	if err != nil {
		return nil, err
	}
	defer server.Kill()
	r, err := s.loadServer(ctx, l, server)
	if errors.Is(err, ErrIncomplete) {
		err = nil
	}
	return r, err
}
