package link

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"freshet/cluster/agree"
)

// pipes returns the two ends of a wire.
func pipes() (Wire, Wire) {
	a, b := net.Pipe()
	make := func(c net.Conn) Wire {
		return Wire{Reader: c, Writer: c, Flush: func() error { return nil }, Close: func() { c.Close() }}
	}
	return make(a), make(b)
}

func (l *Link) send(m agree.Message) {
	if l.Queue(m) {
		l.Flush()
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func each(receive func(agree.Message)) func([]agree.Message) {
	return func(batch []agree.Message) {
		for _, m := range batch {
			receive(m)
		}
	}
}

func TestLinkDelivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wa, wb := pipes()
		a, b := New("b", wa, Config{}), New("a", wb, Config{})
		var got []agree.Message
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 2)
		go func() { ended <- a.Run(ctx, func([]agree.Message) {}) }()
		go func() { ended <- b.Run(ctx, func(batch []agree.Message) { got = append(got, batch...) }) }()
		var want []agree.Message
		for i := range 100 {
			m := agree.Ack{Topic: "t", Epoch: uint64(i), Mark: uint64(i * i)}
			want = append(want, m)
			a.send(m)
		}
		big := agree.Entries{Topic: "t", Entries: []agree.Entry{{Key: agree.KeyOf("k"), Body: bytes.Repeat([]byte("x"), 1<<20)}}}
		want = append(want, big)
		a.send(big)
		time.Sleep(time.Minute) // pings keep it alive
		synctest.Wait()
		if d := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmp.Comparer(bytes.Equal)); d != "" {
			t.Error(d)
		}
		if a.closed != nil || b.closed != nil {
			t.Errorf("ended: %v, %v", a.closed, b.closed)
		}
		cancel()
		<-ended
		<-ended
	})
}

// A peer that reads everything and sends nothing is lost after a second.
func TestLinkSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wa, wb := pipes()
		go io.Copy(io.Discard, wb)
		began := time.Now()
		err := New("b", wa, Config{}).Run(t.Context(), func([]agree.Message) {})
		if lasted := time.Since(began); !errors.Is(err, ErrSilent) || lasted < MaxSilence || lasted > MaxSilence+2*PingEvery {
			t.Errorf("ended after %v: %v", lasted, err)
		}
	})
}

// A peer that reads nothing costs a limited buffer. One that is only slow gets everything.
func TestLinkSlow(t *testing.T) {
	for _, takes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			wa, wb := pipes()
			l := New("b", wa, Config{})
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- l.Run(ctx, func([]agree.Message) {}) }()
			var peer sync.WaitGroup
			peer.Go(func() { // it lives
				for {
					if _, err := wb.Write(appendPing(nil, 1)); err != nil {
						return
					}
					time.Sleep(PingEvery)
				}
			})
			if takes {
				peer.Go(func() {
					for {
						if _, err := io.CopyN(io.Discard, wb, 1<<20); err != nil {
							return
						}
						time.Sleep(MaxSilence / 2)
					}
				})
			}
			m := agree.Entries{Topic: "t", Entries: []agree.Entry{{Body: make([]byte, 1<<20)}}}
			for range 2*maxPending>>20 + 8 {
				l.send(m)
			}
			time.Sleep(2 * MaxSilence)
			l.send(m)
			if takes {
				time.Sleep(5 * MaxSilence)
				cancel()
			}
			if err := <-ended; errors.Is(err, errSlow) == takes {
				t.Errorf("takes: %t; ended: %v", takes, err)
			}
			cancel()
			wb.Close()
			peer.Wait()
		})
	}
}

func FuzzLinkRead(f *testing.F) {
	wa, wb := pipes()
	_ = wb
	l := New("b", wa, Config{})
	l.send(agree.Reset{Topic: "t"})
	f.Add(l.pending)
	f.Add(appendPing(nil, 12345))
	f.Add(appendPing(nil, -12345))
	f.Add([]byte{0x7f, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		l := New("b", Wire{Reader: bytes.NewReader(b), Writer: io.Discard}, Config{})
		if err := l.read(func([]agree.Message) {}); err == nil {
			t.Error("a stream that ends is no error")
		}
	})
}

// A relay that is slow to handle messages does not take its peer for silent.
func TestLinkBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wa, wb := pipes()
		a, b := New("b", wa, Config{}), New("a", wb, Config{})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 2)
		taken := make(chan struct{}, 1)
		go func() { ended <- a.Run(ctx, func([]agree.Message) {}) }()
		go func() {
			ended <- b.Run(ctx, func([]agree.Message) {
				time.Sleep(3 * MaxSilence)
				taken <- struct{}{}
			})
		}()
		a.send(agree.Ack{Topic: "t"})
		<-taken
		time.Sleep(time.Minute)
		select {
		case err := <-ended:
			t.Error(err)
			ended <- err
		default:
		}
		cancel()
		<-ended
		<-ended
	})
}

// A process that stalls again and again keeps a link on which it reads in between, and no other.
func TestLinkSilenceBetweenStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wa, _ := pipes()
		l := New("b", wa, Config{})
		var stalls excuses
		outlastsStall := func() bool {
			due := time.Now()
			time.Sleep(time.Minute)
			return l.silenceLeft(due, &stalls) > 0
		}
		for i := range 3 * maxExcuses {
			if i%maxExcuses == 0 {
				l.received.Add(1)
			}
			if !outlastsStall() {
				t.Fatalf("stall %d ends the link", i+1)
			}
		}
		if outlastsStall() {
			t.Errorf("the link outlasts more than %d stalls without a byte", maxExcuses)
		}
	})
}

// What is sent on a link that has ended is not kept.
func TestLinkClosed(t *testing.T) {
	wa, _ := pipes()
	l := New("b", wa, Config{})
	l.End(errSlow)
	l.send(agree.Ack{Topic: "t"})
	if len(l.pending) != 0 {
		t.Errorf("%d bytes wait for nobody", len(l.pending))
	}
}

// Messages count as signs of life, and the second runs from the last one.
func TestLinkSilenceAfterMessagesWithoutPings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wa, wb := pipes()
		go io.Copy(io.Discard, wb)
		const messages, pause = 4, 730 * time.Millisecond
		go func() {
			for range messages {
				time.Sleep(pause)
				wb.Write(appendFrame(nil, agree.AppendMessage(nil, agree.Ack{Topic: "t", Epoch: 7, Mark: 9})))
			}
		}()
		began := time.Now()
		err := New("b", wa, Config{}).Run(t.Context(), func([]agree.Message) {})
		if lasted := time.Since(began); !errors.Is(err, ErrSilent) || lasted != messages*pause+MaxSilence {
			t.Errorf("ended after %v: %v", lasted, err)
		}
	})
}

func TestLinkBacklogIsNoSkew(t *testing.T) {
	for _, c := range []struct{ skew, backlog time.Duration }{
		{0, time.Minute}, {-minSkew, 0}, {minSkew, 0}, {-time.Hour, time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, _ := pipes()
			reported := false
			l := New("b", w, Config{Now: time.Now, ReportSkew: func(time.Duration) { reported = true }})
			answered := time.Now()
			time.Sleep(EchoEvery * PingEvery)
			peerClock := time.Now().Add(c.skew).UnixNano()
			time.Sleep(c.backlog)
			l.handlePing(-answered.UnixNano())
			l.handlePing(peerClock)
			if want := c.skew != 0; reported != want {
				t.Errorf("a skew of %v and a backlog of %v: reported is %v, want %v", c.skew, c.backlog, reported, want)
			}
		})
	}
}

// Pings that are read right after a silence may have waited in the socket while the process was stopped.
func TestPingAfterASilenceProvesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := pipes()
		l := New("b", w, Config{})
		for i, step := range []struct {
			after    time.Duration
			isPrompt bool
		}{{PingEvery, true}, {2 * MaxSilence, false}, {0, false}, {PingEvery, true}} {
			time.Sleep(step.after)
			l.notePing()
			if got := l.IsPrompt(); got != step.isPrompt {
				t.Errorf("ping %d, after %v: the link is prompt: %v, want %v", i+1, step.after, got, step.isPrompt)
			}
		}
	})
}
