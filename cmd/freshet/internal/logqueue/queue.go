// Package logqueue keeps a process from waiting for the reader of its log.
//
// Lines are written in order, by a goroutine that runs only while some wait. Nothing can interrupt a
// write to a full pipe, so that goroutine may last until the process exits. A crash loses what waits.
package logqueue

import (
	"bytes"
	"io"
	"sync"
	"time"
)

// batchSize is PIPE_BUF on Linux. Longer writes to a pipe can interleave with those of another
// process, as during a hot upgrade.
const batchSize = 4096

// A Queue is an io.Writer that never blocks. It is safe for concurrent use.
type Queue struct {
	// Static after the first Write.
	Out   io.Writer
	Limit int // bytes that may wait; further lines are dropped
	// Report is called when Out takes lines again after some were dropped. It may call Write. Nil: none.
	Report func(dropped uint64)
	// IsEssential reports whether Flush should wait for these lines even if the reader stalls. Nil: for none.
	IsEssential func(lines []byte) bool

	// Guarded by mu.
	mu       sync.Mutex
	batches  [][]byte      // of whole lines, oldest first
	size     int           // capacity of the batches, including the one that is being written
	drained  chan struct{} // closed when the writing goroutine ends; nil: there is none
	writes   uint64        // calls of Out.Write that have returned
	dropped  uint64        // lines
	reported uint64        // of dropped

	begun     uint64 // batches so far; each takes one write
	essential uint64 // the number of the last batch with an essential line, from 1
}

// Write queues whole lines, or drops them. It never fails.
func (q *Queue) Write(lines []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.size >= q.Limit {
		q.dropped += countLines(lines)
		return len(lines), nil
	}
	last := len(q.batches) - 1
	if last < 0 || len(q.batches[last])+len(lines) > batchSize {
		q.batches = append(q.batches, nil)
		q.begun++
		last++
	}
	if q.IsEssential != nil && q.IsEssential(lines) {
		q.essential = q.begun
	}
	grown := append(q.batches[last], lines...)
	q.size += cap(grown) - cap(q.batches[last])
	q.batches[last] = grown
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}
	return len(lines), nil
}

func countLines(text []byte) uint64 { return uint64(bytes.Count(text, []byte{'\n'})) }

// drain writes until nothing waits.
func (q *Queue) drain() {
	for {
		batch, ok := q.take()
		if !ok {
			return
		}
		written, _ := q.Out.Write(batch) // an error shows as dropped lines
		dropped := q.release(batch, written)
		if dropped > 0 && q.Report != nil {
			q.Report(dropped)
		}
	}
}

// take returns the oldest batch. Without one, the caller must stop.
func (q *Queue) take() (batch []byte, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.batches) == 0 {
		close(q.drained)
		q.batches, q.drained = nil, nil
		return nil, false
	}
	batch = q.batches[0]
	q.batches[0] = nil
	q.batches = q.batches[1:]
	return batch, true
}

// release frees a batch after its write, and returns how many dropped lines to report now. It holds the
// report back while that might be dropped too.
func (q *Queue) release(batch []byte, written int) (dropped uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.size -= cap(batch)
	q.writes++
	q.dropped += countLines(batch[written:])
	if written < len(batch) || q.size > q.Limit/2 {
		return 0
	}
	dropped = q.dropped - q.reported
	q.reported = q.dropped
	return dropped
}

// Dropped returns how many lines have found the queue full, or could not be written.
func (q *Queue) Dropped() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// stalledAfter is how long Flush waits for a reader that takes nothing.
const stalledAfter = 2 * time.Second

// Flush returns when nothing waits, or after the timeout. Unless an essential line waits, it also
// returns when the reader has stalled.
func (q *Queue) Flush(timeout time.Duration) {
	deadline := time.After(timeout)
	drained, before := q.progress()
	if drained == nil {
		return
	}
	for {
		select {
		case <-drained:
			return
		case <-deadline:
			return
		case <-time.After(stalledAfter):
		}
		_, writes := q.progress()
		if writes == before && !q.hasEssential() {
			return
		}
		before = writes
	}
}

func (q *Queue) progress() (drained <-chan struct{}, writes uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.drained, q.writes
}

func (q *Queue) hasEssential() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.writes < q.essential
}
