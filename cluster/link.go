package cluster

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

// A link is a duplex stream of frames between two relays. A frame is a length of four bytes, big endian, and that many bytes of a
// message. Under pingMark it is a ping: the clock of its sender, which the other side sends back negated.
//
// Both sides ping every pingEvery. A side that hears nothing for its silenceLimit ends the link. Most pings have the clock 0, which is not
// answered: with a thousand relays, answers would be half the work of an idle relay. The first frame is a ping, so that each side knows
// the other's clock before it reads a time.
//
// A message that is longer than a frame, such as a copy of a topic, travels in parts. Messages about other topics go between them
// (link_queue.go). link_deflate.go says how frames are compressed, link_handshake.go what carries them.
//
// A commit takes three writes between owner and standby. A publish at another relay adds two, or one at the standby, and each relay
// that follows the topic adds one.
//
// Waking a goroutine costs more than a small write. So a sender writes its frames itself where that cannot block, and the reader hands
// over all that it has read at once. The link's writer sends the rest: pings, batches, long messages, and what the socket had no room for.
const (
	pingEvery  = 300 * time.Millisecond
	echoEvery  = 10 // one ping of so many, the first included, has a clock
	maxSilence = time.Second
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
	errSilent   = errors.New("link: nothing heard within the silence limit")
	errSlow     = errors.New("link: the peer does not read what is sent")
	errTooLong  = errors.New("link: a message is too long")
	errReplaced = errors.New("link: replaced by a newer one")
)

// A wire is the connection or HTTP/2 stream that a link uses, and what its handshake has settled.
type wire struct {
	io.Reader
	io.Writer
	socket   *socket // under Reader and Writer; nil: an HTTP/2 stream
	flush    func() error
	close    func()         // ends reads and writes that block
	reset    func()         // breaks the connection, even if the peer reads nothing; nil: use close
	protocol uint8          // negotiated version
	features agree.Features // declared by the peer
	compress bool           // both sides support it
}

// linkConfig is what a link gets from its relay.
type linkConfig struct {
	shared         *linkShared // nil: compress without memory
	route          *route
	now            func() time.Time          // nil: time.Now
	reportSkew     func(ahead time.Duration) // called for each ping from a clock that differs; nil: none
	reportProgress func(topic string)        // called a few times a second while a long message is sent or received; nil: none
	reportSkip     func(topic string)        // a topic's events are dropped until an agree.Reset with Skip; must not block
}

// linkShared is what all links of a relay have in common. The zero value is ready to use.
type linkShared struct {
	compressors compressorPool
	counters
}

// link is one connection to a peer.
type link struct {
	peer   string
	wire   wire
	config linkConfig
	began  time.Time

	mu       sync.Mutex // guards what follows, up to closed
	pending  []byte     // frames to write
	queues   topicQueues
	report   []byte                   // the frame of the latest message with agree.PriorityReport; nil: it was written
	skipping map[string]time.Duration // topics whose events are dropped, with the queue time of the oldest; see skip
	closed   error
	text     []byte        // buffer of the last message; owned by the caller of queue
	wake     chan struct{} // capacity 1: there is something to write, or the link is closed
	done     chan struct{} // closed when closed is set
	ended    chan struct{} // closed after the last message was received

	out     linkOutput
	in      linkInput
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

// linkInput is owned by the reader.
type linkInput struct {
	receive func([]agree.Message)
	batch   []agree.Message // read, and not delivered yet
}

// wireReader counts bytes, and notes when the last one came.
type wireReader struct{ l *link }

func (r wireReader) Read(b []byte) (int, error) {
	if r.l.wire.socket == nil { // else it knows better when the input is used up
		r.l.deliver()
	}
	n, err := r.l.wire.Read(b)
	if n > 0 {
		r.l.lastHeard.Store(r.l.age())
		r.l.received.Add(uint64(n))
		r.l.config.shared.received.Add(uint64(n))
	}
	return n, err
}

// newLink returns a link that owns the wire. It does not block, and starts no goroutine.
func newLink(peer string, w wire, config linkConfig) *link {
	l := &link{
		peer: peer, wire: w, config: config, began: time.Now(),
		wake: make(chan struct{}, 1), done: make(chan struct{}), ended: make(chan struct{}),
	}
	l.overdue = time.NewTimer(pingOverdue)
	if l.config.now == nil {
		l.config.now = time.Now
	}
	if w.socket != nil {
		w.socket.attach(l.deliver)
	}
	l.out.deflater = deflater{w: wireWriter{l}}
	if config.shared == nil {
		l.config.shared = new(linkShared)
	} else {
		l.out.deflater.pool = &config.shared.compressors
	}
	l.pending = appendPing(nil, l.config.now().UnixNano())
	l.wakeWriter()
	return l
}

// end closes the link. Later calls do nothing.
func (l *link) end(cause error) {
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
		if l.wire.reset != nil && (cause == errSilent || errors.Is(cause, errSlow)) {
			l.wire.reset()
		}
		l.wire.close()
	}
}

// retire ends a link that a newer one replaces, and waits until its last message has been received.
func (l *link) retire() {
	l.end(errReplaced)
	<-l.ended
}

// run carries frames both ways until the link ends, and returns why. It calls receive with the messages in order, at most maxBatch
// at a time. receive must not keep the slice.
func (l *link) run(ctx context.Context, receive func([]agree.Message)) error {
	var both sync.WaitGroup
	stop := context.AfterFunc(ctx, func() { l.end(context.Cause(ctx)) })
	defer stop()
	both.Go(func() { l.end(l.write()) })
	both.Go(func() { l.end(l.read(receive)) })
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

func (l *link) read(receive func([]agree.Message)) error {
	l.in.receive = receive
	defer l.deliver()
	in := bufio.NewReaderSize(wireReader{l}, 32<<10)
	var r io.Reader = in
	if l.wire.compress {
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
				coming.report(topic, l.config.reportProgress)
			}
			continue
		}
		m, err := agree.ParseMessage(b, l.skew())
		if errors.Is(err, agree.ErrUnknownKind) && l.wire.protocol >= agree.Protocol2 {
			continue
		}
		if err != nil {
			return fmt.Errorf("link: %w", err)
		}
		if l.in.batch = append(l.in.batch, m); len(l.in.batch) == maxBatch {
			l.deliver()
		}
	}
}

// deliver hands over the messages that were read. The reader calls it before it waits for more.
func (l *link) deliver() {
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
func (l *link) handlePing(clock int64) {
	l.overdue.Reset(pingOverdue)
	l.notePing()
	if clock >= 0 {
		l.proof.notePing(time.Duration(l.age()))
	}
	switch {
	case clock < 0:
		delay := l.config.now().UnixNano() + clock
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
	l.ahead.Store(clock - l.config.now().UnixNano())
	if d := l.skew(); d != 0 && l.config.reportSkew != nil && !l.mayBeBacklog(d, clock) {
		l.config.reportSkew(d)
	}
	l.mu.Lock()
	l.pending = appendPing(l.pending, -clock)
	l.mu.Unlock()
	l.wakeWriter()
}

// mayBeBacklog reports whether a ping with this clock may show a skew only because it has waited on the
// link. The peer sent it after its last answer. So a clock that is really behind is also well behind
// the time in that answer, however long both have waited.
func (l *link) mayBeBacklog(skew time.Duration, clock int64) bool {
	echoed := l.echoed.Load()
	isBehindAnswer := echoed != 0 && time.Duration(echoed-clock) >= minSkew/2
	return skew < 0 && !isBehindAnswer
}

// skew returns how far the peer's clock is ahead; 0 if by less than minSkew.
func (l *link) skew() time.Duration {
	if d := time.Duration(l.ahead.Load()); d.Abs() >= minSkew {
		return d
	}
	return 0
}
