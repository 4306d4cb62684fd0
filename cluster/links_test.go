package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/agree"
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
		setLink := func(l *link) {
			synctest.Wait()
			ls.mu.Lock()
			defer ls.mu.Unlock()
			ls.peers["b"].link = l
		}
		view := []Member{{Member: agree.Member{Name: "b"}, Link: "b:7947"}}
		ls.setPeers(t.Context(), view)
		setLink(&link{})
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
	reset(&guardedConn{Conn: &socket{Conn: c}})
	if _, err := peer.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the peer reads %v", err)
	}
}
