package admission

import "time"

// A Ticket is a connection's place in a Queue. It must not be copied once it has arrived.
type Ticket struct {
	Conn Conn

	stage   Stage
	since   time.Duration // when the stage began
	client  *client
	inStage node[Ticket] // among all tickets of its stage, oldest first
	inLine  node[Ticket] // in a list of its client, or in the shared line

	startedLate bool // its handshake began after at least shortWait
}

// A Conn carries out the decisions about its Ticket. A Queue never calls it.
type Conn interface {
	// Start begins the key exchange, in another goroutine.
	Start()
	// Dismiss closes the connection. Its ticket has already left the queue.
	Dismiss(Verdict)
}

// A Stage is how far a connection has come.
type Stage uint8

const (
	Outside Stage = iota // before it arrives, and after it has left or was dismissed
	Silent               // it has sent no complete ClientHello
	Waiting              // for its key exchange
	Shaking              // from the key exchange to the end of the handshake
)

// A Decision is an output of a Queue.
type Decision struct {
	Conn    Conn
	Verdict Verdict
}

// A Verdict is Started, or why a connection was dismissed.
type Verdict uint8

const (
	Started       Verdict = iota
	SilentTooLong         // Config.Silence
	WaitedTooLong         // Config.Wait
	Evicted               // at Limits.Handshakes, or at its address's quota
	Displaced             // by GiveWay
	Drained               // by Drain or Close
)

// oldest returns the first ticket of l if its stage has lasted for at least age, and otherwise nil.
func oldest(l *list[Ticket], age, now time.Duration) *Ticket {
	if t := l.first(); t != nil && now-t.since >= age {
		return t
	}
	return nil
}
