package websocket

import (
	"context"
	"time"

	"github.com/gobwas/ws"
)

// closeTimeout is how long a client has to answer the close frame. A busy Firefox needs over a second.
const closeTimeout = 5 * time.Second

// A closeWait keeps a connection open until the client has answered the close frame (RFC 6455,
// section 7.1.1). At FIN, Firefox and Node drop the messages that they have not yet handed to the
// program. A session waits only if its client cannot get those messages by resuming.
type closeWait struct {
	isAnswered bool            // also set if the client's input is no longer read
	timeout    context.Context // nil until the close frame is queued
	stop       func()          // releases timeout
}

// sendClose queues the close frame. No reply may follow it.
func (s *Session) sendClose() {
	s.replies = s.closure.appendFrame(s.replies)
	s.closed = true
	if s.wait == nil {
		return
	}
	timeout, cancel := context.WithTimeout(s.config.UntilDrain, closeTimeout)
	stopWaking := context.AfterFunc(timeout, s.waker.Wake)
	s.wait.timeout = timeout
	s.wait.stop = func() {
		stopWaking()
		cancel()
	}
	if s.input != nil {
		s.input.delayed = nil
		s.waker.Wake() // reading may have paused for the delayed message
	}
}

// awaitsAnswer reports whether the client's close frame is still expected.
func (s *Session) awaitsAnswer() bool {
	w := s.wait
	if w == nil || w.isAnswered {
		return false
	}
	return w.timeout == nil || w.timeout.Err() == nil
}

// isOver reports whether the connection can end.
func (s *Session) isOver() bool { return s.closed && len(s.replies) == 0 && !s.awaitsAnswer() }

// skipToAnswer discards the frames that precede the client's close frame, such as a pong that was on
// its way. The limits on input still apply: a client that exceeds one is not waited for.
func (s *Session) skipToAnswer() {
	for s.awaitsAnswer() {
		f, complete, violation := s.input.next(s.checkSize)
		if !complete {
			s.wait.isAnswered = violation != nil
			return
		}
		s.wait.isAnswered = f.op == ws.OpClose || !s.charge(s.costOf(f))
	}
}
