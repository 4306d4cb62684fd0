package netloop

import (
	"errors"
	"io"
	"os"
	"sync"
	"time"
)

// A requestBody is the body of a HTTP/2 request. The loop adds what arrives, and the handler reads it. The client may send as much as was
// read, so there are never more than Engine.BodyBytes in it.
type requestBody struct {
	// Static after construction.
	exchange *exchange
	ignored  bool // nobody reads it, so it is not kept; but linger waits for its end

	mu       sync.Mutex
	unread   []byte
	array    []byte        // unread is a part of this
	err      error         // after unread
	consumed int           // bytes that were read, and not credited to the client yet
	expects  bool          // the client waits for 100 (Continue)
	dropped  bool          // nobody reads it any more
	expired  bool          // the read deadline has passed
	waiting  bool          // Read waits for ready
	ready    chan struct{} // of capacity 1
	timer    *time.Timer   // of the read deadline
}

var errBodyClosed = errors.New("netloop: the request's body was closed")

func newRequestBody(x *exchange, expects bool) *requestBody {
	return &requestBody{exchange: x, expects: expects, ready: make(chan struct{}, 1)}
}

// receive adds what has arrived. The loop calls it.
func (b *requestBody) receive(p []byte, end bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.dropped || b.ignored {
		b.exchange.stream.h2.Consume(len(p))
		p = nil
	}
	if len(b.unread) == 0 {
		b.array = b.array[:0]
		b.unread = append(b.array, p...)
	} else {
		b.unread = append(b.unread, p...)
	}
	b.array = b.unread
	if end && b.err == nil {
		b.err = io.EOF
	}
	b.signal()
}

// fail makes Read return err after what has arrived.
func (b *requestBody) fail(err error) {
	b.mu.Lock()
	if b.err == nil {
		b.err = err
	}
	b.signal()
	b.mu.Unlock()
}

// signal wakes Read. b.mu is held.
func (b *requestBody) signal() {
	if b.waiting {
		b.waiting = false
		b.ready <- struct{}{}
	}
}

// Read is for one goroutine at a time.
func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for {
		switch {
		case b.dropped:
			return 0, errBodyClosed
		case b.expired:
			return 0, os.ErrDeadlineExceeded
		case len(b.unread) > 0:
			n := copy(p, b.unread)
			b.unread = b.unread[n:]
			b.consumed += n
			if b.consumed >= b.exchange.stream.conn.engine.BodyBytes/4 {
				b.giveCredit()
			}
			return n, nil
		case b.err != nil:
			return 0, b.err
		}
		if cap(b.array) > keepBody {
			b.array, b.unread = nil, nil
		}
		// Credit is given in larger pieces, but all of it before waiting: otherwise many streams could keep all of the connection's.
		b.giveCredit()
		b.waiting = true
		b.mu.Unlock()
		<-b.ready
		b.mu.Lock()
	}
}

// keepBody is how many bytes of memory a body keeps while it waits.
const keepBody = 4 << 10

// giveCredit tells the loop that the client may send more. b.mu is held.
func (b *requestBody) giveCredit() {
	if b.consumed == 0 && !b.expects {
		return
	}
	x := b.exchange
	x.mu.Lock()
	x.credit += b.consumed
	x.proceed = b.expects
	x.post()
	x.mu.Unlock()
	b.consumed, b.expects = 0, false
}

// Close drops the rest of the body.
func (b *requestBody) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.dropped {
		b.dropped = true
		b.consumed += len(b.unread)
		b.expects = false
		b.giveCredit()
		b.unread, b.array = nil, nil
		if b.timer != nil {
			b.timer.Stop()
		}
		b.signal()
	}
	return nil
}

const (
	lingerBody  = 100 * time.Millisecond
	lingerBytes = 256 << 10
)

// linger reads and drops the rest of the body for a moment. If an answer ends before its request, a reset has to follow (RFC 9113 8.1).
// That is avoided if the client is about to end the request.
func (b *requestBody) linger() {
	b.mu.Lock()
	expects, ended := b.expects, b.err != nil
	b.mu.Unlock()
	if expects || ended {
		return // the client sends nothing
	}
	b.setDeadline(time.Now().Add(lingerBody))
	_, _ = io.CopyN(io.Discard, b, lingerBytes)
}

// setDeadline makes Read fail after t; zero = never.
func (b *requestBody) setDeadline(t time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.timer != nil {
		b.timer.Stop()
		b.timer = nil
	}
	b.expired = false
	if t.IsZero() || b.dropped {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(time.Until(t), func() {
		b.mu.Lock()
		if b.timer == timer {
			b.expired = true
			b.signal()
		}
		b.mu.Unlock()
	})
	b.timer = timer
}
