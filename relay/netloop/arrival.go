package netloop

import (
	"io"
	"net"
	"time"

	"freshet/relay/clients"
	"freshet/relay/internal/admission"
	"freshet/relay/internal/gate"
)

// longestWait is how long a client may wait for its key exchange. Chromium waits as long, and does
// not retry the import of a script.
const longestWait = 30 * time.Second

// An arrival is a connection before its handshake. A watcher tells it what the client has sent, it
// tells the engine's gate, and the gate starts or dismisses it.
type arrival struct {
	// Static after construction.
	conn     *conn
	listener *listener
	socket   net.Conn

	ticket admission.Ticket // owned by the gate
	watch  watch

	// Owned by the watcher.
	headerBytes   int  // of the PROXY protocol's header
	mayHaveHeader bool // it is a proxy's connection, and too little has come to tell
	hasGreeted    bool // the ClientHello or the first line is complete, or the connection is refused
}

func newArrival(c *conn, l *listener) *arrival {
	a := &arrival{conn: c, listener: l, socket: c.net, mayHaveHeader: c.engine.Proxies.Has(clients.AddrOf(c.remote))}
	a.ticket.Conn = a
	return a
}

// gate returns the gate that c goes through. Guests have their own, since they have no place to give to a newcomer.
func (c *conn) gate() *gate.Gate {
	if c.guest != nil {
		return c.engine.guestGate
	}
	return c.engine.gate
}

// begin puts a connection that has a place into its gate.
func (a *arrival) begin() {
	c, e := a.conn, a.conn.engine
	c.gate().Arrive(&a.ticket, e.places.client(c))
	if !e.watcher.add(a) {
		a.watchInGoroutine()
	}
}

// received is called with all that the client has sent so far, up to greetingBytes.
func (a *arrival) received(sent []byte) {
	if a.hasGreeted {
		return
	}
	isLong := len(sent) >= greetingBytes // the handshake reads the rest, or rejects it
	if a.mayHaveHeader && !a.identify(sent) {
		return
	}
	sent = sent[a.headerBytes:]
	switch isSecure := a.listener.secure != nil; {
	case !isSecure && hasFirstLine(sent):
		a.leaveFor(a.servePlain)
	case isLong || isSecure && hasClientHello(sent):
		a.hasGreeted = true
		a.conn.gate().Hello(&a.ticket)
	}
}

// identify counts the connection for the client that a proxy names. It returns false if the header
// is incomplete, or the connection may not stay.
func (a *arrival) identify(sent []byte) bool {
	c, e := a.conn, a.conn.engine
	client, size, err := parseProxyHeader(sent)
	if err == errIncomplete {
		return false
	}
	a.mayHaveHeader, a.headerBytes = false, size
	switch {
	case err != nil:
		a.leaveFor(func() { c.fail(err) })
		return false
	case client == nil:
		return true
	case !e.places.identify(c, client):
		a.leaveFor(a.refuse)
		return false
	}
	c.gate().Identify(&a.ticket, e.places.client(c))
	return true
}

// ended is called when the client has closed its side, or the connection has failed.
func (a *arrival) ended() {
	was := a.abandon(a.conn.gate())
	if was == admission.Waiting && a.conn.guest == nil { // a guest counts as refused
		a.conn.engine.counters.abandoned.Add(1)
	}
}

// evictGuest is called under the reserve's lock. The watcher does not report a socket that is closed here.
func (a *arrival) evictGuest() {
	_ = a.socket.Close()
	go a.abandon(a.conn.engine.guestGate)
}

// abandon closes the connection unless its handshake has begun, and returns the stage that it was in.
func (a *arrival) abandon(g *gate.Gate) admission.Stage {
	was := g.Abandon(&a.ticket)
	if was == admission.Silent || was == admission.Waiting {
		a.close()
	}
	return was
}

// Dismiss implements admission.Conn. A handshake in progress fails at its next read or write.
func (a *arrival) Dismiss(why admission.Verdict) {
	counters := &a.conn.engine.counters
	switch why {
	case admission.WaitedTooLong:
		counters.abandoned.Add(1)
	case admission.Evicted:
		counters.refused[refusedHandshakes].Add(1)
	case admission.Displaced:
		counters.refused[refusedFull].Add(1)
	}
	a.close()
}

func (a *arrival) close() {
	e := a.conn.engine
	e.counters.failedHandshakes.Add(1)
	_ = a.socket.Close()
	e.watcher.remove(a)
	e.places.remove(a.conn)
}

// Start implements admission.Conn.
func (a *arrival) Start() { a.continueWith(a.shakeHands) }

// leaveFor takes a connection that needs no key exchange out of the gate, unless it was dismissed.
func (a *arrival) leaveFor(next func()) {
	a.hasGreeted = true
	if a.conn.gate().Leave(&a.ticket) != admission.Outside {
		a.continueWith(next)
	}
}

// continueWith ends the watch, and runs next in a goroutine that reads from after the proxy's header.
func (a *arrival) continueWith(next func()) {
	c, e := a.conn, a.conn.engine
	e.workers.run(&e.arrivals, func() {
		a.stopWatching()
		if a.headerBytes > 0 {
			_, _ = io.CopyN(io.Discard, c, int64(a.headerBytes)) // the next read gets the same error
		}
		next()
	})
}

func (a *arrival) shakeHands() {
	c := a.conn
	multiplexed, err := c.negotiate(a.listener.secure)
	wasDismissed := c.gate().Finish(&a.ticket, err == nil) == admission.Outside
	if !wasDismissed {
		c.connect(multiplexed, err)
	}
}

func (a *arrival) servePlain() { a.conn.connect(a.conn.negotiate(nil)) }

func (a *arrival) refuse() {
	if c := a.conn; c.guest != nil { // it is counted when it is closed
		a.listener.refuse(c, c.engine.places.fullDetail())
		return
	}
	a.conn.engine.counters.refused[refusedAddress].Add(1)
	a.listener.refuse(a.conn, addressDetail)
}
