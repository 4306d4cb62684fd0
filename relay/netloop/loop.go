package netloop

import (
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"freshet/relay/clients"
	"freshet/relay/h2"
	"freshet/relay/internal/eventloop"
	"freshet/relay/internal/fanout"
	"freshet/relay/push"
)

// A task is what another goroutine has a loop do.
type task interface {
	run(l *loop)
}

// A loop owns connections. In each turn it takes what the poller and the inbox report, and then reads, marks and writes a bounded amount.
type loop struct {
	// Static after construction.
	engine    *Engine
	id        int
	scratch   *h2.Scratch
	stall     tick
	handshake tick
	header    tick
	heartbeat tick // 0 = never

	inbox eventloop.Inbox[task]
	poll  poller // nil before open

	connections atomic.Int64 // for Engine.pick
	published   published

	// Owned by the loop.
	now      time.Time
	elapsed  time.Duration // since the engine's start
	tick     tick
	wheel    eventloop.Wheel[*conn]
	conns    connSet
	numbers  uint32                 // connections so far
	toRead   eventloop.Queue[*conn] // with data to read
	toServe  eventloop.Queue[*conn] // with marked groups, or something the protocol has to say
	toMore   eventloop.Queue[*conn] // with waiting streams
	fanouts  fanout.Scheduler[*stream]
	in       [readSize]byte // last read
	out      []byte         // to be sent on one connection
	wire     []byte         // the same, encrypted
	encoded  eventloop.Buffer
	peers    [16]peerInfo // of connections with recent requests
	batch    writeBatch
	count    LoopStats
	samples  [sampleParts]socketSample
	begun    int           // requests, in this turn
	yielded  time.Duration // when it last let others run, on the loop's clock
	seen     byte          // by warm
	leaving  bool          // connections get GOAWAY after their next request
	draining bool          // new connections get GOAWAY at once
	stopped  bool

	congestedAt time.Duration // when it last found the network congested, on its clock; 0 = never
}

const (
	longTurn     = time.Millisecond // after which other goroutines may run
	turnReads    = 64               // connections read in one turn
	turnRequests = 256              // requests begun in one turn, about
	turnBatches  = 16               // connections with waiting streams served in one turn, each up to turnBytes
)

func newLoop(e *Engine, id int) *loop {
	l := &loop{
		engine:    e,
		id:        id,
		scratch:   h2.NewScratch(e.http2),
		stall:     ticks(e.Stall),
		handshake: ticks(e.Handshake),
		header:    ticks(e.HeaderRead),
		heartbeat: ticks(max(0, e.Heartbeat)),
		out:       make([]byte, 0, turnBytes+4<<10),
	}
	l.batch.probed = e.DisableIOUring
	l.fanouts.Post = func(p *fanout.Part[*stream]) { l.push((*woken)(p)) }
	l.clock()
	return l
}

func (l *loop) open() error {
	p, err := newPoller(l, l.engine.Portable)
	if err != nil {
		return err
	}
	l.poll = p
	return nil
}

// shut does the last tasks after work has returned: handlers that were still running may have given it streams.
func (l *loop) shut() {
	if l.poll == nil {
		return
	}
	l.stopped = true
	for tasks := l.inbox.Take(); len(tasks) > 0; tasks = l.inbox.Take() {
		for _, t := range tasks {
			t.run(l)
		}
	}
	l.poll.close()
	l.batch.ring.close()
}

// push asks the loop to run t. Any goroutine may call it.
func (l *loop) push(t task) {
	if l.inbox.Push(t) {
		l.poll.wake()
	}
}

func (l *loop) clock() {
	l.now = time.Now()
	l.elapsed = l.now.Sub(l.engine.start)
	l.tick = tick(l.elapsed / tickLength)
}

// work runs the loop until stopLoop.
func (l *loop) work() error {
	for !l.stopped {
		d := l.timeout()
		rests := d != 0 && l.inbox.Sleep()
		if !rests {
			d = 0
		}
		if !rests && (l.begun > 0 || l.elapsed-l.yielded > longTurn) {
			// Let handlers run, or the loop could start them faster than they end. And without this a loop with much to send keeps its
			// processor for 10 ms, until the scheduler takes it away.
			runtime.Gosched()
			l.yielded = l.elapsed
		}
		if l.fanouts.IsBetweenSteps() {
			l.poll.shortenWait()
		}
		err := l.poll.wait(d)
		if rests {
			l.inbox.WakeUp()
			l.yielded = time.Since(l.engine.start)
		}
		if err != nil {
			return err
		}
		l.clock()
		tasks := l.inbox.Take()
		for _, t := range tasks {
			t.run(l)
		}
		clear(tasks) // or closed connections would stay in memory until the next task comes
		l.wheel.Advance(l.tick, l.alarmFired)
		l.turn()
		l.published.store(&l.count)
	}
	return nil
}

// turn does a bounded amount of what is to be done.
func (l *loop) turn() {
	l.begun = 0
	for n := min(turnReads, l.toRead.Len()); n > 0 && l.begun < turnRequests; n-- {
		c := l.toRead.Pop()
		c.queued &^= toRead
		c.read()
	}
	l.fanouts.Turn(l.elapsed, fanout.TurnMarks)
	l.serveQueued()
	for n := min(turnBatches, l.toMore.Len()); n > 0; n-- {
		c := l.toMore.Pop()
		c.queued &^= toServeMore
		c.serve(true)
	}
}

// timeout returns how long the loop may wait; < 0 = for ever.
func (l *loop) timeout() time.Duration {
	if l.fanouts.Busy() || l.toRead.Len()+l.toServe.Len()+l.toMore.Len() > 0 {
		return 0
	}
	until := time.Duration(-1)
	if t, ok := l.wheel.Next(); ok {
		until = time.Duration(int64(l.elapsed/tickLength)+int64(t-l.tick)) * tickLength
	}
	if held, due := l.fanouts.Held(); held > 0 && (until < 0 || due < until) {
		until = due
	}
	if until < 0 {
		return -1
	}
	return max(0, until-time.Since(l.engine.start))
}

// alarmFired is called by the wheel.
func (l *loop) alarmFired(c *conn) {
	if c.phase != closed {
		c.setAlarm()
	}
}

func (l *loop) queueServe(c *conn) {
	if c.queued&toServe == 0 {
		c.queued |= toServe
		l.toServe.Push(c)
	}
}

func (l *loop) queueServeMore(c *conn) {
	if c.queued&toServeMore == 0 {
		c.queued |= toServeMore
		l.toMore.Push(c)
	}
}

// arrived is the task that gives a connection to its loop.
type arrived conn

func (a *arrived) run(l *loop) {
	c := (*conn)(a)
	if !l.add(c) {
		return
	}
	c.phase = opening
	c.http2 = h2.New(l.scratch, c)
	if c.engine.Proxies.Has(clients.AddrOf(c.remote)) {
		c.http2.Share()
	}
	l.queueServe(c) // for our SETTINGS
	c.queueRead()   // the tls.Conn may have read more than the handshake
	if l.draining {
		c.goAway()
	}
	c.setAlarm()
}

// add makes c one of the loop's connections.
func (l *loop) add(c *conn) bool {
	l.numbers++
	c.number = l.numbers
	c.since = l.tick
	l.conns.add(c)
	l.connections.Add(1)
	if l.stopped {
		c.abort(push.ErrShutdown)
		return false
	}
	if err := l.poll.watch(c); err != nil {
		l.engine.Log.Warn("connection not watched", "err", err)
		c.abort(push.ErrGone)
		return false
	}
	return true
}

// The tasks of a shutdown, in order. The first one is optional.
type (
	goAwayLoop struct{}
	drainLoop  struct{}
	stopLoop   struct{}
)

func (goAwayLoop) run(l *loop) {
	l.leaving = true
	for _, c := range slices.Clone(l.conns) {
		c.goAwayIfAsked()
	}
}

func (drainLoop) run(l *loop) {
	l.draining = true
	for _, c := range slices.Clone(l.conns) {
		c.goAway()
	}
}

func (stopLoop) run(l *loop) {
	l.stopped = true
	for len(l.conns) > 0 {
		l.conns[len(l.conns)-1].abort(push.ErrShutdown)
	}
}

// Request implements h2.Handler, as the methods below do.
func (c *conn) Request(hs *h2.Stream, fields []hpack.HeaderField, end bool) {
	s := &stream{conn: c, h2: hs, since: c.loop.tick}
	hs.Owner = s
	c.streams++
	c.begun = c.loop.tick // this header is complete, and the next one cannot have begun earlier
	c.asked = true
	c.begin(s, fields, end)
}

func (c *conn) Data(hs *h2.Stream, p []byte, end bool) {
	s := hs.Owner.(*stream)
	if x, ok := s.body.(*exchange); ok && x.body != nil {
		x.body.receive(p, end)
	} else {
		hs.Consume(len(p))
	}
}

func (c *conn) Trailers(hs *h2.Stream, _ []hpack.HeaderField) {
	c.Data(hs, nil, true)
}

func (c *conn) Reset(hs *h2.Stream, _ http2.ErrCode) {
	cause := c.cause
	if cause == nil {
		cause = push.ErrGone
	}
	c.drop(hs.Owner.(*stream), cause)
}

func (c *conn) Writable(hs *h2.Stream) {
	s := hs.Owner.(*stream)
	s.flags &^= blocked
	s.since = c.loop.tick
	c.wait(s)
}
