//go:build linux

package crowd

import (
	"os"
	"sync"
)

// A turnstile lets viewers connect one at a time, each after the process has read what was waiting in
// its sockets. So a generator that is short of CPU finishes its handshakes before it begins more.
//
// Go's poller reports descriptors in the order in which they became readable. A turn is therefore a
// byte that goes through a pipe.
type turnstile struct {
	mu     sync.Mutex // the queue
	pipe   *os.File
	passed chan struct{}
}

func newTurnstile() (*turnstile, error) {
	in, out, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	t := &turnstile{pipe: out, passed: make(chan struct{})}
	go func() {
		defer in.Close()
		defer close(t.passed)
		for token := make([]byte, 1); ; {
			if _, err := in.Read(token); err != nil {
				return
			}
			t.passed <- struct{}{}
		}
	}()
	return t, nil
}

// pass waits for the caller's turn, or for close.
func (t *turnstile) pass() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, err := t.pipe.Write([]byte{0}); err == nil {
		<-t.passed
	}
}

func (t *turnstile) close() { t.pipe.Close() }
