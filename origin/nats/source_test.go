package nats

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"freshet/origin"
	"freshet/origin/sse"
)

// A ledger is a Sink that writes down what it is told.
type ledger struct {
	mu    sync.Mutex
	lines []string
	ids   []string // of the events
}

func (l *ledger) note(line string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, line)
	return nil
}

// await waits for so many lines.
func (l *ledger) await(t testing.TB, count int) {
	t.Helper()
	eventually(t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if len(l.lines) < count {
			return fmt.Errorf("%d records of %d came", len(l.lines), count)
		}
		return nil
	})
}

func (l *ledger) Append(_ context.Context, topic string, events []sse.Event) (committed int, id string, err error) {
	for _, e := range events {
		id, err = e.ID, l.note(topic+" "+string(e.Data))
		l.mu.Lock()
		l.ids = append(l.ids, e.ID)
		l.mu.Unlock()
	}
	return len(events), id, err
}
func (l *ledger) Gap(_ context.Context, topic, _, _ string) error { return l.note(topic + " GAP") }
func (l *ledger) End(_ context.Context, topic string) error       { return l.note(topic + " END") }

// A Source gets each record once, however often the server crashes and comes
// back, and however often the Source itself is stopped.
func TestSourceResumesAfterCrashes(t *testing.T) {
	s := startServer(t)
	var (
		l     ledger
		place origin.Place
		want  []string
	)
	for round := range 3 {
		stream := &Stream{URLs: []string{s.url()}}
		moved := make(chan origin.Place, 10_000)
		source := &origin.Source{Open: stream.Open, Prefix: "s/", Sink: &l, Retry: 10 * time.Millisecond, MaxRetry: 100 * time.Millisecond, Moved: func(p origin.Place) { moved <- p }}
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- source.Run(ctx, place) }()
		for place.Cursor == "" {
			place = <-moved // from here on nothing is missed
		}
		for i := range 500 {
			want = append(want, fmt.Sprintf("s/%d %d.%d", i%7, round, i))
			s.publish(fmt.Sprintf("s.%d %d.%d", i%7, round, i))
			if i%200 == 100 {
				s.kill()
				s.start()
			}
		}
		if round%2 == 0 { // else what is left is for the next
			l.await(t, len(want))
		}
		stop()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		close(moved)
		for p := range moved {
			place = p
		}
	}
	byTopic := func(a, b string) int { return cmp.Compare(a[:3], b[:3]) } // between topics there is no order
	slices.SortStableFunc(want, byTopic)
	slices.SortStableFunc(l.lines, byTopic)
	if diff := gocmp.Diff(want, l.lines); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
