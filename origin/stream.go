package origin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	mathrand "math/rand/v2"
	"sync"
	"time"

	"freshet/origin/internal/outage"
)

// A Stream publishes many events to one topic over one request that stays open. It acknowledges each event when it is
// committed. If the connection breaks, it sends the events without acknowledgement again, if necessary to another
// relay. Each event is still published only once, if a relay can be reached again within two minutes.
//
// Its methods can be called from any goroutine. Events are published in the order in which Send returned.
type Stream struct {
	// Window is how many events can wait for their acknowledgement. 0 = 4,096.
	Window int
	// WindowBytes is how many bytes these can have together. 0 = 4 MiB.
	WindowBytes int
	// Acknowledged, if set, is called when more events are committed: all up to number count, which has this id. Calls
	// come in order, from one goroutine. The function must not wait for the Stream.
	Acknowledged func(count uint64, id string)

	// static after the first Send
	publisher *Publisher
	topic     string
	key       string // identifies the stream to relays, so that they recognise repeated events
	ctx       context.Context
	cancel    context.CancelCauseFunc
	closed    chan struct{} // closed by Close
	done      chan struct{} // closed when run has returned

	// owned by run
	grace notFoundGrace
	probe sync.WaitGroup

	// mu guards all below. Do not block while holding it.
	mu       sync.Mutex
	started  bool
	closing  bool
	window   window
	body     *streamBody   // of the current connection
	waiting  time.Time     // since when the relay owes an acknowledgement
	pending  *outage.Wait  // for the next acknowledgement, across connections; nil = no event waits
	progress chan struct{} // closed and replaced when there is room, or an error
	lastErr  error         // of the last connection
	err      error         // why the stream has ended
}

var errStreamClosed = errors.New("the stream is closed")

// Stream returns a stream of events for a topic. Set its fields before the first Send, which starts a goroutine. Close
// ends it.
func (p *Publisher) Stream(topic string) *Stream {
	ctx, cancel := context.WithCancelCause(context.Background())
	return &Stream{
		publisher: p, topic: topic, key: rand.Text(),
		ctx: ctx, cancel: cancel, closed: make(chan struct{}), done: make(chan struct{}), progress: make(chan struct{}),
	}
}

// Send puts the event in the window and returns its number, counted from 1. While the window is full, Send waits. If
// ctx ends first, the event will not be published. Errors are *PublishError. An error that is not about e itself has
// ended the stream. Then the events without acknowledgement may or may not be published.
func (s *Stream) Send(ctx context.Context, e Event) (number uint64, err error) {
	if err := s.publisher.check(s.topic, e); err != nil {
		return 0, err
	}
	e.Topic = ""
	event, err := e.Append(nil)
	if err != nil {
		return 0, invalid(s.topic, err)
	}
	for {
		number, wait, err := s.offer(event)
		if err != nil || wait == nil {
			return number, err
		}
		select {
		case <-wait:
		case <-ctx.Done():
			return 0, s.timeoutError(ctx)
		}
	}
}

// offer adds the event. If the window is full, it returns a channel that is closed when it is worth trying again.
func (s *Stream) offer(event []byte) (number uint64, wait <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.err != nil:
		return 0, nil, s.err
	case s.closing:
		return 0, nil, invalid(s.topic, errStreamClosed)
	}
	if !s.started {
		s.started = true
		def(&s.Window, 4096)
		def(&s.WindowBytes, 4<<20)
		go s.run()
	}
	if !s.window.fits(len(event), s.Window, s.WindowBytes) {
		return 0, s.progress, nil
	}
	number = s.window.add(event)
	s.beginWait()
	s.wake()
	return number, nil, nil
}

// Wait waits until the events up to that number are committed. Errors are *PublishError.
func (s *Stream) Wait(ctx context.Context, number uint64) error {
	for {
		s.mu.Lock()
		acked, wait, err := s.window.acked, s.progress, s.err
		s.mu.Unlock()
		if acked >= number {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case <-wait:
		case <-ctx.Done():
			return s.timeoutError(ctx)
		}
	}
}

// Flush waits until all events sent so far are committed.
func (s *Stream) Flush(ctx context.Context) error {
	s.mu.Lock()
	last := s.window.last()
	s.mu.Unlock()
	return s.Wait(ctx, last)
}

// Acked returns the number of the newest event that is known to be committed.
func (s *Stream) Acked() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.window.acked
}

// Close waits until all events are committed, and ends the stream. If ctx ends first, it ends the stream at once. The
// error is a *PublishError that says why some events may not be committed.
func (s *Stream) Close(ctx context.Context) error {
	s.mu.Lock()
	if !s.closing {
		s.closing = true
		s.waiting = time.Now()
		close(s.closed)
		s.wake()
	}
	started := s.started
	s.mu.Unlock()
	if !started {
		return nil
	}
	select {
	case <-s.done:
	case <-ctx.Done():
		s.cancel(context.Cause(ctx))
		<-s.done
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// timeoutError returns the error for a call whose ctx has ended.
func (s *Stream) timeoutError(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return unavailable(s.topic, s.lastErr).with(context.Cause(ctx))
}

// beginWait starts the time until a warning, if events wait. The caller holds mu.
func (s *Stream) beginWait() {
	if s.pending != nil || len(s.window.events) == 0 {
		return
	}
	s.pending = s.publisher.diagnosis.outage.Begin(func() string {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.publisher.redact(cmp.Or(s.lastErr, errSlow).Error())
	})
}

// reportEnd is called when the stream has ended. Its user may not call it again for a long time.
func (s *Stream) reportEnd() {
	s.mu.Lock()
	pending, err := s.pending, s.err
	s.mu.Unlock()
	pending.End(false)
	if err != nil && s.ctx.Err() == nil {
		outage.Report(slog.Error, "freshet: a Stream was refused, and has stopped", "error", err)
	}
}

// wake tells the current connection that there are events. The caller holds mu.
func (s *Stream) wake() {
	if s.body != nil {
		select {
		case s.body.more <- struct{}{}:
		default:
		}
	}
}

// advance wakes the goroutines that wait for progress. The caller holds mu.
func (s *Stream) advance() {
	close(s.progress)
	s.progress = make(chan struct{})
}

// run connects, again and again, until the stream has ended.
func (s *Stream) run() {
	defer close(s.done)
	defer s.cancel(nil)
	defer s.probe.Wait()
	defer s.reportEnd()
	p := s.publisher
	wait := p.newBackoff()
	for tried := 1; ; tried++ {
		current := p.current.Load()
		acked := s.Acked()
		err := s.connect(p.base(current))
		var delay time.Duration
		maxDelay := p.MaxRetry
		if failure, ok := errors.AsType[*PublishError](err); ok {
			p.explain(failure, p.base(current))
			maxDelay = s.grace.apply(p, failure)
			delay = failure.after
		}
		if s.ended(err) {
			return
		}
		p.failover(current)
		if s.Acked() > acked {
			wait.Succeeded()
			tried = len(p.relays)
		}
		if tried%len(p.relays) == 0 {
			delay = max(delay, wait.Next(mathrand.Int64N))
		}
		timer := time.NewTimer(min(delay, maxDelay))
		select {
		case <-timer.C:
		case <-s.ctx.Done():
		case <-s.closed: // if all events are acknowledged, the stream has ended
			if s.ended(err) {
				return
			}
			_ = sleep(s.ctx, min(delay, maxDelay))
		}
		timer.Stop()
	}
}

// ended reports whether the stream has ended, after a connection that failed with err. If so, it sets s.err.
func (s *Stream) ended(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.body = nil
	var failure *PublishError
	if errors.As(err, &failure) && failure.Err != nil {
		err = failure.Err // timeoutError and the case below add the rest again
	}
	if s.ctx.Err() == nil || s.lastErr == nil { // otherwise err only says that Close has ended the stream
		s.lastErr = err
	}
	switch {
	case s.closing && len(s.window.events) == 0:
	case failure != nil && failure.final():
		s.err = failure
	case s.ctx.Err() != nil:
		s.err = unavailable(s.topic, s.lastErr).with(context.Cause(s.ctx))
	default:
		return false
	}
	s.advance()
	return true
}

// acknowledged handles one acknowledgement.
func (s *Stream) acknowledged(count uint64, id string) error {
	s.mu.Lock()
	before := s.window.acked
	err := s.window.ack(count)
	more := s.window.acked > before
	var settled *outage.Wait
	if more {
		settled = s.pending
		s.pending, s.lastErr = nil, nil
		s.beginWait()
		s.waiting = time.Now()
		s.advance()
	}
	s.mu.Unlock()
	settled.End(true)
	if more && s.Acknowledged != nil {
		s.Acknowledged(count, id)
	}
	return err
}

// After so long without an event, the stream sends a comment, so that no proxy takes the
// connection for dead. The first ones come sooner: until the relay has answered,
// net/http notices a broken connection only when it writes to it.
const (
	firstHeartbeat  = 50 * time.Millisecond
	streamHeartbeat = 15 * time.Second
)

var errStale = errors.New("the connection was replaced")

// A streamBody is the body of one request. It reads the window.
type streamBody struct {
	stream *Stream
	more   chan struct{} // of capacity 1; says that there are events to read
	gone   chan struct{} // closed by Close
	once   sync.Once

	// used only by Read
	idle    *time.Timer
	silence time.Duration // before the next heartbeat
}

func (b *streamBody) Read(p []byte) (int, error) {
	for {
		n, err := b.fill(p)
		if n > 0 || err != nil {
			return n, err
		}
		b.idle.Reset(b.silence)
		select {
		case <-b.more:
		case <-b.gone:
			return 0, errStale
		case <-b.idle.C:
			b.silence = min(2*b.silence, streamHeartbeat)
			return copy(p, ":\n"), nil // between events: fill found nothing
		}
	}
}

func (b *streamBody) fill(p []byte) (int, error) {
	s := b.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.body != b {
		return 0, errStale
	}
	if !s.window.unread() && s.closing {
		return 0, io.EOF
	}
	if !s.window.pending() {
		s.waiting = time.Now()
	}
	return s.window.fill(p), nil
}

// Close is called by the HTTP client when it no longer needs the body, and by connect when it gives up the connection.
// The client waits until a Read that is under way has returned.
func (b *streamBody) Close() error {
	b.once.Do(func() { close(b.gone) })
	return nil
}
