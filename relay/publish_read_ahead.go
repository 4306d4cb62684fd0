package relay

import (
	"bytes"
	"io"
	"sync"
)

// A readAhead continues to read a body while earlier events are committed. In a cluster, a commit takes a round trip.
// The next group has everything that came meanwhile, so a publisher is not limited to one chunk for each round trip.
type readAhead struct {
	body io.Reader
	done sync.WaitGroup

	// mu guards what follows. cond is signalled when it changes.
	mu      sync.Mutex
	cond    sync.Cond
	read    bytes.Buffer
	err     error // why no more is read
	stopped bool
}

// mostAhead is how many bytes are read ahead.
const mostAhead = 1 << 20

// newReadAhead starts to read. The caller must call stop.
func newReadAhead(body io.Reader) *readAhead {
	a := &readAhead{body: body}
	a.cond.L = &a.mu
	a.done.Go(a.run)
	return a
}

func (a *readAhead) run() {
	chunk := make([]byte, publishChunk)
	for a.room() {
		n, err := a.body.Read(chunk)
		a.mu.Lock()
		a.read.Write(chunk[:n])
		a.err = err
		a.mu.Unlock()
		a.cond.Broadcast()
	}
}

// room waits for room in the buffer. It returns false if there is no more to read.
func (a *readAhead) room() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.read.Len() >= mostAhead && !a.stopped {
		a.cond.Wait()
	}
	return a.err == nil && !a.stopped
}

// Read waits for at least one byte.
func (a *readAhead) Read(p []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.read.Len() == 0 && a.err == nil {
		a.cond.Wait()
	}
	if a.read.Len() == 0 {
		return 0, a.err
	}
	n, _ := a.read.Read(p)
	a.cond.Broadcast()
	return n, nil
}

// stop ends the reading. interrupt must make a Read of the body return.
func (a *readAhead) stop(interrupt func()) {
	a.mu.Lock()
	a.stopped = true
	reading := a.err == nil
	a.mu.Unlock()
	a.cond.Broadcast()
	if reading {
		interrupt()
	}
	a.done.Wait()
}
