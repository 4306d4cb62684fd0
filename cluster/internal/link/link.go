package link

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"freshet/cluster/agree"
)

const (
	PingEvery  = 300 * time.Millisecond
	EchoEvery  = 10 // one ping of so many, the first included, has a clock
	MaxSilence = time.Second
	MaxBatch   = 256 // messages that are delivered at once

	minSkew    = 30 * time.Second // smaller differences count as none: a relay that was paused reads a ping late
	maxFrame   = 256 << 10
	maxMessage = 1 << 30
	maxPending = 32 << 20             // bytes queued for a peer that has read nothing for a second; above, the link is replaced
	maxBacklog = 1 << 30              // bytes queued for a peer that is only slow: room for a copy of every ring
	writeSize  = 64 << 10             // bytes in one write; lastTaken is set after each
	batchSize  = 16 << 10             // so many bytes queued at once go to the writer, and are compressed
	fairPart   = 16 << 10             // bytes of one topic that another may wait for, on a link that may be slow
	farDelay   = 5 * time.Millisecond // from this round trip on, a peer counts as in another region

	// In a frame's length.
	pingMark = 1 << 31
	partMark = 1 << 30 // part of a message
	lastMark = 1 << 29 // with partMark: the last part
)

var (
	ErrSilent   = errors.New("link: nothing heard within the silence limit")
	errSlow     = errors.New("link: the peer does not read what is sent")
	errTooLong  = errors.New("link: a message is too long")
	errReplaced = errors.New("link: replaced by a newer one")
)

// A Wire is the connection or HTTP/2 stream that a link uses, and what its handshake has settled.
type Wire struct {
	io.Reader
	io.Writer
	Socket   *Socket // under Reader and Writer; nil: an HTTP/2 stream
	Flush    func() error
	Close    func()         // ends reads and writes that block
	Reset    func()         // breaks the connection, even if the peer reads nothing; nil: use Close
	Protocol uint8          // negotiated version
	Features agree.Features // declared by the peer
	Compress bool           // both sides support it
}

// Config is what a link gets from its relay.
type Config struct {
	Shared         *Shared // nil: compress without memory
	Route          *Route
	Now            func() time.Time          // nil: time.Now
	ReportSkew     func(ahead time.Duration) // called for each ping from a clock that differs; nil: none
	ReportProgress func(topic string)        // called a few times a second while a long message is sent or received; nil: none
	ReportSkip     func(topic string)        // a topic's events are dropped until an agree.Reset with Skip; must not block
}

// Shared is what all links of a relay have in common. The zero value is ready to use.
type Shared struct {
	compressors compressorPool
	counters
}

// Link is one connection to a peer.
type Link struct {
	peer   string
	wire   Wire
	config Config
	began  time.Time

	mu       sync.Mutex // guards what follows, up to closed
	pending  []byte     // frames to write
	queues   topicQueues
	report   []byte                   // the frame of the latest message with agree.PriorityReport; nil: it was written
	skipping map[string]time.Duration // topics whose events are dropped, with the queue time of the oldest; see skip
	closed   error
	text     []byte        // buffer of the last message; owned by the caller of Queue
	wake     chan struct{} // capacity 1: there is something to write, or the link is closed
	done     chan struct{} // closed when closed is set
	ended    chan struct{} // closed after the last message was received

	out     output
	in      input
	pings   pingTimes
	proof   linkProof
	overdue *time.Timer // fires when no ping was read for pingOverdue

	handling  atomic.Bool  // receive has not returned yet
	lastHeard atomic.Int64 // age at the last byte
	lastTaken atomic.Int64 // age when the peer last accepted a write, or when there was nothing to write
	delay     atomic.Int64 // round trip of a ping, nanoseconds
	shortest  atomic.Int64 // the least delay so far
	distance  recentLeast  // of delay
	measured  atomic.Bool  // delay is set
	near      atomic.Bool  // a round trip has taken less than farDelay
	ahead     atomic.Int64 // the peer's clock minus this one's, nanoseconds, less the time that the ping took
	echoed    atomic.Int64 // this relay's clock in the last ping that the peer has answered; 0: none yet
	writing   atomic.Int64 // bytes that are being written, before compression
	counters

	congestion atomic.Pointer[string] // see congestionControl; nil: it was not chosen yet
}

// input is owned by the reader.
type input struct {
	receive func([]agree.Message)
	batch   []agree.Message // read, and not delivered yet
}

// wireReader counts bytes, and notes when the last one came.
type wireReader struct{ l *Link }

func (r wireReader) Read(b []byte) (int, error) {
	if r.l.wire.Socket == nil { // else it knows better when the input is used up
		r.l.deliver()
	}
	n, err := r.l.wire.Read(b)
	if n > 0 {
		r.l.lastHeard.Store(r.l.age())
		r.l.received.Add(uint64(n))
		r.l.config.Shared.received.Add(uint64(n))
	}
	return n, err
}

// New returns a link that owns the wire. It does not block, and starts no goroutine.
func New(peer string, w Wire, config Config) *Link {
	l := &Link{
		peer: peer, wire: w, config: config, began: time.Now(),
		wake: make(chan struct{}, 1), done: make(chan struct{}), ended: make(chan struct{}),
	}
	l.overdue = time.NewTimer(pingOverdue)
	if l.config.Now == nil {
		l.config.Now = time.Now
	}
	if w.Socket != nil {
		w.Socket.attach(l.deliver)
	}
	l.out.deflater = deflater{w: wireWriter{l}}
	if config.Shared == nil {
		l.config.Shared = new(Shared)
	} else {
		l.out.deflater.pool = &config.Shared.compressors
	}
	l.pending = appendPing(nil, l.config.Now().UnixNano())
	l.WakeWriter()
	return l
}

// End closes the link. Later calls do nothing.
func (l *Link) End(cause error) {
	l.mu.Lock()
	first := l.closed == nil
	if first {
		l.closed = cause
		l.pending, l.queues, l.report = nil, topicQueues{}, nil
		close(l.done)
	}
	l.mu.Unlock()
	if first {
		// Reset the connection: a peer that still reads learns of it at once, and a blocked write ends.
		if l.wire.Reset != nil && (cause == ErrSilent || errors.Is(cause, errSlow)) {
			l.wire.Reset()
		}
		l.wire.Close()
	}
}

// Retire ends a link that a newer one replaces, and waits until its last message has been received.
func (l *Link) Retire() {
	l.End(errReplaced)
	<-l.ended
}

// Run carries frames both ways until the link ends, and returns why. It calls receive with the messages in order, at most MaxBatch
// at a time. receive must not keep the slice.
func (l *Link) Run(ctx context.Context, receive func([]agree.Message)) error {
	var both sync.WaitGroup
	stop := context.AfterFunc(ctx, func() { l.End(context.Cause(ctx)) })
	defer stop()
	both.Go(func() { l.End(l.write()) })
	both.Go(func() { l.End(l.read(receive)) })
	l.watchSilence()
	both.Wait()
	close(l.ended)
	return l.closed
}

// appendPing appends a ping with a clock, or with the negated clock that it answers.
func appendPing(b []byte, at int64) []byte {
	b = binary.BigEndian.AppendUint32(b, pingMark|8)
	return binary.BigEndian.AppendUint64(b, uint64(at))
}

func (l *Link) read(receive func([]agree.Message)) error {
	l.in.receive = receive
	defer l.deliver()
	in := bufio.NewReaderSize(wireReader{l}, 32<<10)
	var r io.Reader = in
	if l.wire.Compress {
		r = newInflater(in)
	}
	var header [4]byte
	var parts []byte // of a long message
	var coming progress
	for {
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return fmt.Errorf("link: read: %w", err)
		}
		n := binary.BigEndian.Uint32(header[:])
		if n == pingMark|8 {
			var clock [8]byte
			if _, err := io.ReadFull(r, clock[:]); err != nil {
				return fmt.Errorf("link: read: %w", err)
			}
			l.handlePing(int64(binary.BigEndian.Uint64(clock[:])))
			continue
		}
		part, last := n&partMark != 0, n&lastMark != 0
		if n &^= partMark | lastMark; n > maxFrame || last && !part || len(parts)+int(n) > maxMessage {
			return fmt.Errorf("link: a frame of %d bytes: at most %d are allowed, and %d in a message", n, maxFrame, maxMessage)
		}
		var b []byte // not reused: messages keep slices of it
		if part {
			b, parts = parts, nil
		}
		at := len(b)
		b = append(b, make([]byte, n)...)
		if _, err := io.ReadFull(r, b[at:]); err != nil {
			return fmt.Errorf("link: read: %w", err)
		}
		if part && !last {
			parts = b
			if topic, ok := agree.About(parts); ok {
				coming.report(topic, l.config.ReportProgress)
			}
			continue
		}
		m, err := agree.ParseMessage(b, l.skew())
		if errors.Is(err, agree.ErrUnknownKind) && l.wire.Protocol >= agree.Protocol2 {
			continue
		}
		if err != nil {
			return fmt.Errorf("link: %w", err)
		}
		if l.in.batch = append(l.in.batch, m); len(l.in.batch) == MaxBatch {
			l.deliver()
		}
	}
}

// deliver hands over the messages that were read. The reader calls it before it waits for more.
func (l *Link) deliver() {
	if len(l.in.batch) == 0 {
		return
	}
	l.handling.Store(true)
	l.in.receive(l.in.batch)
	l.lastHeard.Store(l.age())
	l.handling.Store(false)
	clear(l.in.batch)
	l.in.batch = l.in.batch[:0]
}

// handlePing answers a ping, or takes the answer to one.
func (l *Link) handlePing(clock int64) {
	l.overdue.Reset(pingOverdue)
	l.notePing()
	if clock >= 0 {
		l.proof.notePing(time.Duration(l.age()))
	}
	switch {
	case clock < 0:
		delay := l.config.Now().UnixNano() + clock
		if l.delay.Store(delay); delay < int64(farDelay) {
			l.near.Store(true)
		}
		if !l.measured.Load() || delay < l.shortest.Load() {
			l.shortest.Store(delay)
		}
		l.distance.add(time.Duration(delay))
		l.proof.noteAnswer(time.Duration(l.age()), time.Duration(delay))
		l.measured.Store(true)
		l.echoed.Store(-clock)
		return
	case clock == 0:
		return
	}
	l.ahead.Store(clock - l.config.Now().UnixNano())
	if d := l.skew(); d != 0 && l.config.ReportSkew != nil && !l.mayBeBacklog(d, clock) {
		l.config.ReportSkew(d)
	}
	l.mu.Lock()
	l.pending = appendPing(l.pending, -clock)
	l.mu.Unlock()
	l.WakeWriter()
}

// mayBeBacklog reports whether a ping with this clock may show a skew only because it has waited on the
// link. The peer sent it after its last answer. So a clock that is really behind is also well behind
// the time in that answer, however long both have waited.
func (l *Link) mayBeBacklog(skew time.Duration, clock int64) bool {
	echoed := l.echoed.Load()
	isBehindAnswer := echoed != 0 && time.Duration(echoed-clock) >= minSkew/2
	return skew < 0 && !isBehindAnswer
}

// skew returns how far the peer's clock is ahead; 0 if by less than minSkew.
func (l *Link) skew() time.Duration {
	if d := time.Duration(l.ahead.Load()); d.Abs() >= minSkew {
		return d
	}
	return 0
}
