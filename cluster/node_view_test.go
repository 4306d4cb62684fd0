package cluster

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"freshet/cluster/agree"
)

// logRecorder records log lines.
type logRecorder struct {
	mu    sync.Mutex // guards text
	text  strings.Builder
	level slog.Level
}

func (j *logRecorder) Write(line []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(line)
}

func (j *logRecorder) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(j, &slog.HandlerOptions{Level: j.level, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
}

// lines returns the lines so far that contain a text.
func (j *logRecorder) lines(with string) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	var list []string
	for line := range strings.Lines(j.text.String()) {
		if strings.Contains(line, with) {
			list = append(list, strings.TrimSuffix(line, "\n"))
		}
	}
	return list
}

func (j *logRecorder) want(t *testing.T, with string, n int) {
	t.Helper()
	if list := j.lines(with); len(list) != n {
		t.Errorf("%d lines say %q, want %d: %q", len(list), with, n, j.lines(""))
	}
}

// An edge without a hub in view says so, and logs it once.
func TestCheckOwners(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		var log logRecorder
		edge := c.add("e", func(n *Node) { n.Role, n.Log = agree.Edge, log.logger() })
		time.Sleep(time.Minute)
		if err := edge.CheckOwners(); !errors.Is(err, ErrNoOwnerInView) {
			t.Errorf("alone: %v", err)
		}
		log.want(t, "level=WARN msg=\"no relay in view may own a topic\"", 1)
		hub := c.add("h", func(n *Node) { n.Role = agree.Hub })
		edge.waitMembers(t, 2)
		time.Sleep(time.Second) // what is in view is logged a moment later
		if err := edge.CheckOwners(); err != nil {
			t.Errorf("with a hub: %v", err)
		}
		log.want(t, "level=INFO msg=\"a relay that may own topics is in view again\"", 1)
		if err := hub.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := edge.CheckOwners(); !errors.Is(err, ErrNoOwnerInView) {
			t.Errorf("with a hub that leaves: %v", err)
		}
		hub.stop()
		time.Sleep(time.Minute)
		log.want(t, "no relay in view may own", 2)
		edge.stop()
		log.want(t, "may own", 3)
	})
}

func TestCheckOwnersAllocatesNothing(t *testing.T) {
	c := newCluster(t, nil, 1)
	if n := testing.AllocsPerRun(100, func() { _ = c.relays[0].CheckOwners() }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// Relays notice when their settings differ, and when they no longer do.
func TestOtherSettings(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		for i, name := range []string{"r1", "r2", "r3"} {
			c.add(name, func(n *Node) { n.Settings = uint64(min(i, 1)) }) // r1 does not say
		}
		for _, r := range c.relays {
			r.waitMembers(t, 3)
		}
		want := func(name string, others ...string) {
			t.Helper()
			for _, r := range c.relays {
				s, err := r.Status(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if r.Name == name && !slices.Equal(s.Differ, others) {
					t.Errorf("%s differs from %v, want %v", name, s.Differ, others)
				}
			}
		}
		want("r2")
		if err := c.relays[1].SetSettings(7); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		want("r1")
		want("r2", "r3")
		want("r3", "r2")
		if err := c.relays[2].SetSettings(7); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		want("r2")
		want("r3")

		if err := errors.Join(c.relays[1].SetFeedSettings(1), c.relays[2].SetFeedSettings(2)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		want("r1")
		want("r2", "r3")
		if s, _ := c.relays[2].Status(t.Context()); !slices.Equal(s.OtherFeeds, []string{"r2"}) {
			t.Errorf("the feeds of r3 differ from those of %v", s.OtherFeeds)
		}
	})
}
