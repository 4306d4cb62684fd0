//go:build linux

package bench

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"freshet/relay/gzipstream"
	"freshet/ringbuf"
)

// TestGzipCountsAndChecks compresses a stream as relays do, with a flush after each event. One event is
// missing.
func TestGzipCountsAndChecks(t *testing.T) {
	for _, lost := range []uint64{0, 7} {
		var sent bytes.Buffer
		z := gzip.NewWriter(&sent)
		send := func(block string) {
			z.Write([]byte(block))
			z.Flush()
		}
		send("event: freshet.open\ndata:\nid: 1-0\n\n")
		for i := uint64(1); i <= 20; i++ {
			if i != lost {
				send(fmt.Sprintf("data: %s\nid: e-%d\n\n", appendData(nil, i, 1, 150), i))
			}
		}
		g := &gzipStream{due: &schedule{}, kept: &bytes.Buffer{}}
		s := &subscriber{next: 1, gzip: g}
		var got counts
		for _, b := range sent.Bytes() {
			if err := s.receive([]byte{b}, time.Now(), &got); err != nil {
				t.Fatal(err)
			}
		}
		err := g.check(20, &got)
		if delivered := map[uint64]uint64{0: 20, 7: 19}[lost]; got.opened != 1 || got.delivered != delivered || err != nil {
			t.Errorf("%+v, %v", got, err)
		}
		if (got.lost > 0) != (lost > 0) {
			t.Errorf("event %d was lost, %d are said to be", lost, got.lost)
		}
	}
}

// TestGzipReadsWhatRelaysSend reads a relay's stream: a replay with several events in a block, live events,
// heartbeats, a gap, and the end. All are counted, with their latencies, whatever the chunks.
func TestGzipReadsWhatRelaysSend(t *testing.T) {
	const late = 5 * time.Millisecond
	rapid.Check(t, func(t *rapid.T) {
		d, err := ringbuf.NewDeflater(ringbuf.Compression{Window: 1024})
		if err != nil {
			t.Fatal(err)
		}
		ring := ringbuf.New(ringbuf.Limits{Events: 100}, ringbuf.Position{Epoch: 7})
		var due schedule
		sequence := uint64(0)
		publish := func(n int) {
			for range n {
				sequence++
				due.add(int64(sequence))
				data := appendData([]byte("data: "), sequence, int64(sequence), 150)
				ring.Append(ringbuf.Entry{Body: append(data, '\n')})
			}
		}
		publish(rapid.IntRange(0, 90).Draw(t, "before"))
		cursor := ring.Oldest()
		ring.StartDeflated(d, cursor, nil)
		var stream gzipstream.Stream
		var sum ringbuf.Sum
		sent := stream.Open(nil, &sum, ring, cursor, []byte(opening))
		var want counts
		pull := func() {
			for {
				p, _, events, lost := stream.Next(ring, &cursor, rapid.IntRange(200, 5000).Draw(t, "max"))
				if lost > 0 {
					stream.Lapped()
					sent = stream.Private(sent, &sum, ring, cursor, []byte("event: freshet.gap\ndata: {}\nid: 7-1\n\n"))
					want.gaps++
					want.lost += lost
					continue
				}
				if events == 0 {
					return
				}
				want.delivered += uint64(events)
				sent = append(sent, p...)
			}
		}
		for range rapid.IntRange(0, 10).Draw(t, "rounds") {
			if rapid.Bool().Draw(t, "pull") {
				pull()
			}
			publish(rapid.IntRange(0, 60).Draw(t, "events"))
		}
		pull()
		for range rapid.IntRange(0, 2).Draw(t, "heartbeats") {
			sent = append(sent, stream.Heartbeat(&sum, ring, cursor)...)
		}
		sent = stream.End(sent, &sum, ring, cursor, []byte("event: freshet.end\ndata: {}\nid: 7-1\n\n"))

		s := &subscriber{next: 1, gzip: &gzipStream{due: &due}}
		var got counts
		for p := sent; len(p) > 0; {
			n := rapid.IntRange(1, min(len(p), 2000)).Draw(t, "chunk")
			err := s.receive(p[:n], time.Unix(0, int64(sequence)).Add(late), &got)
			if err == errEnded {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			p = p[n:]
		}
		if got.opened != 1 || got.doubled+got.foreign != 0 {
			t.Fatalf("%+v", got)
		}
		if got.delivered != want.delivered || got.lost != want.lost || got.gaps != want.gaps {
			t.Fatalf("%d delivered, %d lost, %d gaps; want %d, %d, %d", got.delivered, got.lost, got.gaps, want.delivered, want.lost, want.gaps)
		}
		measured := uint64(0)
		for _, n := range got.latency {
			measured += n
		}
		if measured != got.delivered || measured > 0 && got.latency.quantile(0.01) < late {
			t.Fatalf("%d latencies for %d deliveries, from %v", measured, got.delivered, got.latency.quantile(0.01))
		}
	})
}

// The first event that a log compresses has no history, so a subscriber may get it compressed right after a gap.
func TestGzipCountsTheLossBeforeACompressedEvent(t *testing.T) {
	var sent bytes.Buffer
	z, _ := flate.NewWriter(&sent, flate.DefaultCompression)
	z.Write(append(appendData([]byte("data: "), 38, 38, 150), "\nid: 7-38\n\n"...))
	z.Flush()
	s := &subscriber{next: 1, gzip: &gzipStream{due: &schedule{}, begun: true}}
	var got counts
	s.text([]byte(opening+"event: freshet.gap\ndata: {}\nid: 7-37\n\n"), time.Now(), &got)
	if err := s.receive(sent.Bytes(), time.Now(), &got); err != nil || got.delivered != 1 || got.lost != 37 {
		t.Errorf("%d delivered, %d lost, %v; want 1 and 37", got.delivered, got.lost, err)
	}
}

func TestGzipReportsABrokenBlock(t *testing.T) {
	var got counts
	s := &subscriber{next: 1, gzip: &gzipStream{}}
	if err := s.receive([]byte("\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff\x00\x05\x00\x05\x00hello"), time.Now(), &got); err != errBadBlock {
		t.Error("a stored block whose length is not its complement's was taken")
	}
}

func TestEventsDiffer(t *testing.T) {
	a, b := appendData(nil, 1, 1, 200), appendData(nil, 2, 1, 200)
	if len(a) != 200 || len(b) != 200 || bytes.Equal(a[minEventSize:], b[minEventSize:]) {
		t.Errorf("%d bytes %q\n%d bytes %q", len(a), a, len(b), b)
	}
}
