package link

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"freshet/cluster/agree"
)

// output is the state of writing.
type output struct {
	sync.Mutex // guards what follows. Senders only try to lock it: the writer holds it while it waits for the peer
	deflater   deflater
	frames     []byte // being written; changes places with pending
	mayBlock   bool   // the writer holds the lock

	isUnsentLimited bool // see tuneSocket
	brake           overflowBrake
}

// wireWriter counts bytes, and notes when the peer last accepted some.
type wireWriter struct{ l *Link }

func (w wireWriter) Write(b []byte) (int, error) {
	written := 0
	for written < len(b) {
		n, err := w.l.wire.Write(b[written:min(written+writeSize, len(b))])
		written += n
		w.l.sent.Add(uint64(n))
		w.l.config.Shared.sent.Add(uint64(n))
		if err == nil && w.l.out.mayBlock {
			err = w.l.wire.Flush()
			w.l.lastTaken.Store(w.l.age())
		}
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// Queue queues a message and never blocks. It is not called concurrently. If too much is queued, the link ends. If it returns true, the
// caller must call Flush or WakeWriter; otherwise somebody else will.
func (l *Link) Queue(m agree.Message) (first bool) {
	text := agree.AppendMessageFor(l.text[:0], m, l.wire.Protocol) // without mu: a long message takes a while, and pings must go out
	if len(text) == 0 {
		return false
	}
	l.mu.Lock()
	if l.closed != nil {
		l.mu.Unlock()
		return false
	}
	first = len(l.pending) == 0
	if first && l.queues.bytes == 0 {
		l.lastTaken.Store(l.age())
	}
	isKept, skips := l.place(m, text)
	l.text = text
	if isKept || len(text) > 16<<10 {
		l.text = nil // free it: there may be a thousand links
	}
	queued := len(l.pending) + l.queues.bytes
	slow := queued > maxBacklog || queued > maxPending && l.age()-l.lastTaken.Load() > int64(l.silenceLimit())
	l.mu.Unlock()
	if skips {
		l.config.ReportSkip(m.About())
	}
	switch {
	case len(text) > maxMessage:
		l.End(errTooLong)
	case slow:
		l.End(errSlow)
	}
	return first
}

// place puts a message's text where its priority and the link's backlog demand. skips is the result of
// skip. The caller holds mu.
func (l *Link) place(m agree.Message, text []byte) (isKept, skips bool) {
	priority := agree.PriorityOf(m)
	own := lane{m.About(), priority == agree.PriorityBackfill}
	queued := time.Duration(l.age())
	droppedSince, isSkipping := l.skipping[own.topic]
	switch m := m.(type) {
	case agree.Reset:
		if m.Skip && isSkipping {
			queued = droppedSince // until it arrives, the topic is as late as the events for which it stands
			delete(l.skipping, own.topic)
		}
		l.queues.drop(lane{own.topic, true}, agree.PriorityBackfill)
	case agree.Begin:
		l.queues.drop(lane{own.topic, true}, agree.PriorityBackfill)
	}
	takesTurns, exceedsTurn := false, len(l.pending)+len(text) > fairPart
	switch priority {
	case agree.PriorityReport:
		l.report = appendFrame(l.report[:0], text)
		return false, false
	case agree.PriorityProtocol:
		_, isDetoured := m.(agree.Pass) // all detours are one queue, which cannot skip
		takesTurns = isDetoured && exceedsTurn && l.config.Route.isToEdge()
	case agree.PriorityBackfill:
		takesTurns = true
	case agree.PriorityCopy:
		takesTurns = exceedsTurn && l.isFair()
	case agree.PriorityEvents:
		if isSkipping {
			return false, false
		}
		takesTurns = exceedsTurn && l.isFair()
	}
	if !takesTurns && len(text) <= maxFrame && !l.queues.has(own) {
		l.pending = appendFrame(l.pending, text)
		return false, false
	}
	isKept = len(text) > fairPart
	if !isKept {
		text = bytes.Clone(text) // the buffer may be much larger
	}
	q := l.queues.add(own, queuedMessage{text: text, priority: priority, queued: queued, eventRange: eventRangeOf(m)})
	return isKept, priority == agree.PriorityEvents && l.exceedsBound(q) && l.skip(q)
}

func appendFrame(frames, text []byte) []byte {
	return append(binary.BigEndian.AppendUint32(frames, uint32(len(text))), text...)
}

// Flush sends the queued frames, or has the writer do so. It never blocks.
func (l *Link) Flush() {
	if s := l.wire.Socket; s == nil || s.raw == nil || !l.out.TryLock() {
		l.WakeWriter()
		return
	}
	defer l.out.Unlock()
	l.mu.Lock()
	small := len(l.pending) < batchSize && l.queues.bytes == 0 && l.report == nil && l.writing.Load() == 0
	if small {
		l.out.frames, l.pending = l.pending, l.out.frames[:0]
	}
	l.mu.Unlock()
	if !small {
		l.WakeWriter()
	} else if err := l.writeFrames(); err != nil {
		l.End(err)
	} else if l.wire.Socket.tryFlush() {
		l.writing.Store(0)
	} else {
		l.WakeWriter()
	}
}

// writeFrames writes out.frames. The caller holds out, and clears writing once they have left.
func (l *Link) writeFrames() (err error) {
	frames := l.out.frames
	l.writing.Add(int64(len(frames)))
	if l.wire.Compress {
		l.out.deflater.store = len(frames) < batchSize && !l.far()
		_, err = l.out.deflater.Write(frames)
	} else {
		_, err = wireWriter{l}.Write(frames)
	}
	if err != nil {
		return fmt.Errorf("link: write: %w", err)
	}
	l.sentText.Add(uint64(len(frames)))
	l.config.Shared.sentText.Add(uint64(len(frames)))
	if cap(frames) > 1<<20 {
		l.out.frames = nil // free a large buffer
	}
	return nil
}

// far reports whether the peer is in another region, by its label or by its distance. Traffic to
// there costs more than compressing single messages does.
func (l *Link) far() bool {
	return l.config.Route.leavesRegion() || l.measured.Load() && !l.near.Load()
}

// Pending returns how many bytes are queued for the peer, before compression.
func (l *Link) Pending() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending) + l.queues.bytes + int(l.writing.Load())
}

// WakeWriter has the link's own goroutine send what is queued. It never blocks.
func (l *Link) WakeWriter() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *Link) write() error {
	ping, pings := time.NewTimer(UntilPing()), 0
	defer ping.Stop()
	defer func() {
		l.out.Lock()
		defer l.out.Unlock()
		l.out.deflater.release()
		l.out.deflater.pool = nil // a sender may still be on its way to Flush
	}()
	var sending progress
	for {
		select {
		case <-l.done:
			return nil
		case <-l.wake:
		case now := <-ping.C:
			ping.Reset(UntilPing())
			l.out.Lock()
			l.out.deflater.releaseIdle(now)
			if s := l.wire.Socket; s != nil {
				s.releaseIdle()
			}
			l.tuneSocket()
			l.out.Unlock()
			clock := int64(0)
			if pings%EchoEvery == 0 || l.InputLag() > slowLinkLag { // a busy peer leaves pings out
				clock = l.config.Now().UnixNano()
			}
			pings++
			l.mu.Lock()
			l.pending = appendPing(l.pending, clock)
			l.mu.Unlock()
		}
		if err := l.writeQueued(&sending); err != nil {
			return err
		}
	}
}

// writeQueued sends what a sender has left over, the queued frames, and one turn of the topics' queues.
func (l *Link) writeQueued(sending *progress) error {
	l.out.Lock()
	defer l.out.Unlock()
	l.out.mayBlock = true
	defer func() { l.out.mayBlock = false }()
	var topic string // of the long message
	part := maxFrame
	if l.isFair() {
		part = fairPart
	}
	l.mu.Lock()
	l.out.frames, l.pending = l.pending, l.out.frames[:0]
	l.out.frames, l.report = append(l.out.frames, l.report...), nil
	l.out.frames, topic = l.queues.appendFrames(l.out.frames, part)
	more := l.queues.canSend()
	l.mu.Unlock()
	if more {
		l.WakeWriter()
	}
	sending.report(topic, l.config.ReportProgress)
	if err := l.writeFrames(); err != nil {
		return err
	}
	if s := l.wire.Socket; s != nil { // there may have been no frames
		if err := s.flush(); err != nil {
			return fmt.Errorf("link: write: %w", err)
		}
	}
	l.writing.Store(0)
	if more && l.out.isUnsentLimited { // the next turn is chosen as late as possible
		l.wire.Socket.awaitRoom()
	}
	return nil
}
