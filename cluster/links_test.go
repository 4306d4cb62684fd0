package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/agree"
	"freshet/cluster/internal/link"
	"freshet/ringbuf"
)

// An operator learns why two relays that see one another have no link, once.
func TestNoLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		ls := &Links{
			name: "a", log: slog.New(slog.NewTextHandler(&out, nil)), peers: map[string]*peer{}, records: map[string]*peerRecord{},
			dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no route") },
		}
		ls.peer("b")
		ctx, cancel := context.WithTimeout(t.Context(), unreachableAfter-time.Second)
		ls.keepLinked(ctx, "b", "b:7947")
		cancel()
		if out.Len() > 0 {
			t.Errorf("logged early: %s", out.String())
		}
		ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ls.keepLinked(ctx, "b", "b:7947")
		if log := out.String(); strings.Count(log, "no link to a relay in view") != 1 || !strings.Contains(log, "no route") {
			t.Errorf("logged: %s", log)
		}
	})
}

// Gossip can say that a relay has left before its link ends. It is then not missed, nor dialed for ever.
func TestLinkOutlastsView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logRecorder
		var dials, downs atomic.Int64
		ls := &Links{
			name: "a", log: log.logger(), peers: map[string]*peer{}, records: map[string]*peerRecord{},
			onDown: func(string) { downs.Add(1) },
			dial: func(context.Context, string, string) (net.Conn, error) {
				dials.Add(1)
				return nil, errors.New("refused")
			},
		}
		setLink := func(l *link.Link) {
			synctest.Wait()
			ls.mu.Lock()
			defer ls.mu.Unlock()
			ls.peers["b"].link = l
		}
		view := []Member{{Member: agree.Member{Name: "b"}, Link: "b:7947"}}
		ls.setPeers(t.Context(), view)
		setLink(&link.Link{})
		ls.setPeers(t.Context(), nil)
		setLink(nil)
		time.Sleep(2 * unreachableAfter)
		dials.Store(0)
		time.Sleep(time.Minute)
		if dials.Load() != 0 || downs.Load() != 1 {
			t.Errorf("%d late dials and %d reports, want 0 and 1", dials.Load(), downs.Load())
		}
		log.want(t, "level=WARN", 0)

		ls.setPeers(t.Context(), view)
		time.Sleep(time.Minute)
		log.want(t, `level=WARN msg="no link to a relay in view"`, 1)
	})
}

// reset does not wait for a peer that acknowledges nothing.
func TestReset(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	peer, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	socketOf(&guardedConn{Conn: &link.Socket{Conn: c}}).Reset()
	if _, err := peer.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the peer reads %v", err)
	}
}

// A relay that joins gets a copy of a topic that is many times as long as a frame, and becomes its standby.
func TestLargeTopic(t *testing.T) { onNetwork(t, 0, copyLargeTopic) }

// In real time, a relay that is starved of CPU counts as hung, and ends its links.
func TestLargeTopicOverSockets(t *testing.T) {
	if testing.Short() {
		t.Skip("depends on real time")
	}
	copyLargeTopic(t, newCluster(t, nil, 0))
}

func copyLargeTopic(t *testing.T, c *testCluster) {
	large := func(n *Node) { n.Limits.Bytes = 32 << 20 }
	first := c.add("r1", large)
	body := append(append([]byte("data: "), bytes.Repeat([]byte("x"), 1<<20)...), '\n')
	const events = 16
	for range events {
		if _, _, _, err := first.Commit(t.Context(), "t", "", 0, []ringbuf.Entry{{Body: body}}); err != nil {
			t.Fatal(err)
		}
	}
	second := c.add("r2", large)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if s, known, err := second.Topic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		} else if known && s.Standby != "" {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the second relay has no copy")
		}
	}
	second.Open("t")
	second.rings.wait(t, "all events", func() bool { return len(second.rings.shown["t"]) == events })
	if links := second.links.status("r1").Links; links != 1 {
		t.Errorf("the copy took %d links", links)
	}
}

// A relay that does not compress works with two that do, as in an upgrade.
func TestUncompressedPeer(t *testing.T) {
	const topics, n = 12, 40 // enough for every relay to own some
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		for _, name := range []string{"r1", "r2", "r3"} {
			c.add(name, func(n *Node) { n.Region, n.uncompressed = name, name == "r2" })
		}
		for _, r := range c.relays {
			r.waitMembers(t, 3)
			for i := range topics {
				r.Open(fmt.Sprint(i))
			}
		}
		for i := range topics * n {
			if err := c.relays[i%3].publish(t.Context(), fmt.Sprint(i%topics), fmt.Sprint("event ", i)); err != nil {
				t.Fatal(err)
			}
		}
		for _, r := range c.relays {
			for i := range topics {
				r.wantOnce(t, fmt.Sprint(i), n)
			}
		}
		for _, pair := range [][2]int{{0, 1}, {1, 2}, {0, 2}} {
			a, b := c.relays[pair[0]], c.relays[pair[1]]
			s := a.links.status(b.Name)
			plain := a.uncompressed || b.uncompressed
			if s == nil || s.Text == 0 || plain != (s.Sent >= s.Text) {
				t.Errorf("%s to %s: %+v, compressed: want %v", a.Name, b.Name, s, !plain)
			}
		}
	})
}
