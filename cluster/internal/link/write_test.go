package link

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/agree"
	"freshet/cluster/internal/linktest"
)

func directLink(c net.Conn) *Link {
	s := &Socket{Conn: c}
	return New("peer", s.Wire(s, new(bufio.Reader)), Config{})
}

// A sender writes by itself until the socket is full, and never waits. The writer goes on from there.
func TestDirectWrites(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("senders write only on Linux")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	must(t, err)
	far, err := listener.Accept()
	must(t, err)
	must(t, near.(*net.TCPConn).SetWriteBuffer(64<<10))
	a, b := directLink(near), directLink(far)
	defer a.End(io.EOF)
	defer b.End(io.EOF)

	body, sent := bytes.Repeat([]byte("x"), 5001), uint64(0)
	send := func() {
		sent++
		a.Queue(agree.Entries{Topic: "t", Entries: []agree.Entry{{Body: body}}, Visible: sent})
		a.Flush()
	}
	if send(); a.Pending() != 0 {
		t.Fatalf("%d bytes wait for the writer of an idle link", a.Pending())
	}
	for a.Pending() < 1<<20 {
		send()
	}
	if unsent := len(a.wire.Socket.unsent); unsent == 0 || unsent > batchSize {
		t.Errorf("the socket holds %d bytes", unsent)
	}

	go a.write()
	got := make(chan agree.Entries, sent+1000)
	go func() {
		b.read(each(func(m agree.Message) { got <- m.(agree.Entries) }))
		close(got)
	}()
	for range 1000 {
		send()
	}
	for want := uint64(1); want <= sent; want++ {
		if m := <-got; m.Visible != want || !bytes.Equal(m.Entries[0].Body, body) {
			t.Fatalf("message %d came in place of %d", m.Visible, want)
		}
	}
	a.End(ErrSilent)
	if _, open := <-got; open {
		t.Error("a message came twice")
	}
}

// A peer that pings and reads nothing loses its link, however little is queued for it.
func TestStalledSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() {
			for err := error(nil); err == nil; time.Sleep(PingEvery) {
				_, err = far.Write(appendPing(nil, 0))
			}
		}()
		began := time.Now()
		if err := directLink(near).Run(t.Context(), nil); !errors.Is(err, errSlow) || time.Since(began) != maxStall {
			t.Errorf("ended after %v: %v", time.Since(began), err)
		}
		time.Sleep(2 * PingEvery)
	})
}

func TestWhatIsCompressed(t *testing.T) {
	for _, x := range []struct {
		name                    string
		roundTrips              []time.Duration
		events                  int
		otherRegion, compressed bool
	}{
		{name: "unmeasured", events: 4},
		{name: "near, and once delayed", roundTrips: []time.Duration{time.Millisecond, time.Second}, events: 4},
		{name: "batch", roundTrips: []time.Duration{time.Millisecond}, events: 400, compressed: true},
		{name: "other region", roundTrips: []time.Duration{time.Millisecond}, events: 4, otherRegion: true, compressed: true},
		{name: "distant", roundTrips: []time.Duration{40 * time.Millisecond}, events: 4, compressed: true},
	} {
		now := time.Now()
		w := Wire{Writer: io.Discard, Flush: func() error { return nil }, Compress: true}
		l := New("b", w, Config{Route: new(Route), Now: func() time.Time { return now }})
		l.config.Route.otherRegion.Store(x.otherRegion)
		for _, d := range x.roundTrips {
			l.handlePing(-now.Add(-d).UnixNano())
		}
		frames, _ := linktest.Frames(x.events)
		l.pending = bytes.Join(frames, nil)
		must(t, l.writeQueued(new(progress)))
		if sent, text := l.sent.Load(), l.sentText.Load(); sent < text != x.compressed {
			t.Errorf("%s: %d bytes became %d", x.name, text, sent)
		}
	}
}
