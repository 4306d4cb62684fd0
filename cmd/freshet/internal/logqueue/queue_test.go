package logqueue

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func newQueue(limit int, out writerFunc) *Queue {
	q := &Queue{Out: out, Limit: limit}
	q.Report = func(dropped uint64) { fmt.Fprintln(q, "dropped", dropped) }
	return q
}

// writeLines writes numbered lines of 100 bytes, and returns them.
func writeLines(w io.Writer, count int) string {
	var all strings.Builder
	for i := range count {
		fmt.Fprintf(io.MultiWriter(w, &all), "%099d\n", i)
	}
	return all.String()
}

func TestBurstArrivesInOrderAndInWholeLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got strings.Builder
		q := newQueue(2<<20, func(p []byte) (int, error) {
			if len(p) > batchSize || len(p)%100 != 0 {
				t.Errorf("a write of %d bytes, want whole lines within %d", len(p), batchSize)
			}
			time.Sleep(100 * time.Millisecond)
			return got.Write(p)
		})
		want := writeLines(q, 10_000)
		q.Flush(time.Minute)
		if got.String() != want {
			t.Errorf("%d bytes arrived, want the %d that were written", got.Len(), len(want))
		}
	})
}

func TestStalledReaderLearnsWhatWasDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got strings.Builder
		resume := make(chan struct{})
		q := newQueue(64<<10, func(p []byte) (int, error) {
			<-resume
			return got.Write(p)
		})
		began := time.Now()
		all := writeLines(q, 10_000)
		q.Flush(time.Minute)
		if waited := time.Since(began); waited != stalledAfter {
			t.Errorf("writing and flushing took %v, want %v", waited, stalledAfter)
		}
		close(resume)
		q.Flush(time.Minute)
		kept := all[:len(all)-100*int(q.Dropped())]
		if len(kept) > q.Limit || len(kept) < q.Limit/2 {
			t.Errorf("%d bytes were kept, with a limit of %d", len(kept), q.Limit)
		}
		if rest, want := strings.TrimPrefix(got.String(), kept), fmt.Sprintln("dropped", q.Dropped()); rest != want {
			t.Errorf("after the oldest lines came %.200q, want %q", rest, want)
		}
	})
}

func TestFailedWritesCountAsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got strings.Builder
		isBroken := true
		q := newQueue(1<<20, func(p []byte) (int, error) {
			if isBroken {
				return 0, io.ErrClosedPipe
			}
			return got.Write(p)
		})
		writeLines(q, 3)
		q.Flush(time.Minute)
		isBroken = false
		want := writeLines(q, 1) + "dropped 3\n"
		q.Flush(time.Minute)
		if got.String() != want {
			t.Errorf("got %q, want %q", &got, want)
		}
	})
}

func TestFlushGivesUpOnASlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(1<<20, func(p []byte) (int, error) {
			time.Sleep(time.Second)
			return len(p), nil
		})
		writeLines(q, 1000)
		began := time.Now()
		q.Flush(7 * time.Second)
		if waited := time.Since(began); waited != 7*time.Second {
			t.Errorf("waited %v, want 7s", waited)
		}
		q.Flush(time.Hour)
	})
}
