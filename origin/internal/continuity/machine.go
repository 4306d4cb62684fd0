package continuity

import (
	"strings"
	"time"
)

// A Loss says why events may be missing. Its text is a label of the metric of gaps.
type Loss string

// See the package comment.
const (
	None             Loss = ""
	NoID             Loss = "no_id"
	ResumedElsewhere Loss = "resumed_elsewhere"
	FellBack         Loss = "id_fallback"
	Skipped          Loss = "id_skip"
	Refused          Loss = "id_refused"
	Restart          Loss = "restart"
)

// replayPause is a wait between two messages that does not occur within a replay.
const replayPause = time.Second

// A Machine follows one pull. It belongs to that pull's goroutine.
type Machine struct {
	rules Rules

	cursor      string
	isBorrowed  bool // the cursor is a viewer's id, and has not moved
	isDoubted   bool // the cursor may be a relay's id, which the origin does not know
	isConnected bool
	numbering   Numbering
	inherited   number // the cursor at the start. Only an earlier pull has seen the events up to it

	link link

	refusals  map[int]int // in a row, by the index of the URL
	isProbed  bool        // a probe has just got a stream, so one more refusal ends the cursor
	isGivenUp bool        // the cursor was refused, and no other has come
}

// A link is what a Machine knows of the connection.
type link struct {
	isJoining   bool   // it has resumed after a number, and the ids have not passed that yet
	isBehind    bool   // while joining: the last id was below the cursor
	wasUnsure   bool   // while joining: the last message was below the cursor, and no certain repeat
	hasReplayed bool   // while joining: ids from below have reached the cursor
	isProven    bool   // the origin has shown that it continues exactly after the cursor
	last        number // while joining, the cursor; afterwards, the last id
}

// Cursor returns the place after all that is committed; "" = none.
func (m *Machine) Cursor() string { return m.cursor }

// Advance moves the cursor. With "", the next connection starts live.
func (m *Machine) Advance(cursor string) {
	if cursor != m.cursor {
		m.cursor, m.isBorrowed, m.isGivenUp = cursor, false, false
	}
}

// Request returns the id that the next request resumes after; "" = none.
func (m *Machine) Request() string {
	if !m.rules.AnyCursor && !Sendable(m.cursor) {
		return ""
	}
	return m.cursor
}

// Opened is called when the origin has answered Request with a stream. resumedAt is where it says that the
// stream begins; "" = it does not say.
func (m *Machine) Opened(resumedAt string) Loss {
	requested := m.Request()
	m.link = link{}
	switch {
	case requested == "" && m.isGivenUp:
		return Refused
	case requested == "" && m.isConnected:
		return NoID
	case requested == "":
		return None
	case resumedAt != "" && resumedAt != strings.Trim(requested, " \t"): // a header loses that white space
		m.isDoubted = false
		return ResumedElsewhere
	case resumedAt != "":
		m.isDoubted, m.link.isProven = false, true
	}
	if m.rules.Numbered {
		m.link.last = numberOf(requested)
		m.link.isJoining = m.link.last.isDecimal
	}
	return None
}

// Accepted is called once the connection would bring events if the origin had any.
func (m *Machine) Accepted() { m.isConnected = true }

// IsConnected reports whether the feed has ever had such a connection.
func (m *Machine) IsConnected() bool { return m.isConnected }

// A Recognition says whether the relay has had a message before.
type Recognition int

const (
	New    Recognition = iota
	Repeat             // the same id and bytes
	Unsure             // the message yields no event, or an earlier pull may have published it
)

// Suspects reports whether Message needs the Recognition of a message with this id. With isInherited,
// only an earlier pull can have seen it.
func (m *Machine) Suspects(id string) (isSuspect, isInherited bool) {
	if !m.link.isJoining {
		return false, false
	}
	n, cursor := numberOf(id), m.link.last.value
	fallsBack := n.value < cursor && m.numbering != unordered
	skips := n.value > cursor+1 && m.numbering == counting
	return n.isDecimal && (fallsBack || skips), m.inherited.isDecimal && n.value <= m.inherited.value
}

// IsBeyondLog reports whether the log of a feed's only topic ends before a suspect id, and so cannot tell
// whether that is a repeat. logged has the log's ids, oldest first. They must count at its end: otherwise messages
// without an event may have moved the cursor, and the log lacks nothing.
func (m *Machine) IsBeyondLog(id string, logged []string) bool {
	end := logged[max(len(logged)-countsAfter-1, 0):]
	if m.numbering != counting || numberingOf(end) != counting {
		return false
	}
	return numberOf(id).value > numberOf(end[len(end)-1]).value
}

// Message takes the id of the next message that has one, before the message takes effect. waited is how
// long the pull has waited for it. With Skipped, missing is the number of ids that are.
func (m *Machine) Message(id string, seen Recognition, waited time.Duration) (loss Loss, missing uint64) {
	if !m.rules.Numbered {
		return None, 0
	}
	l, n := &m.link, numberOf(id)
	if !l.isJoining {
		m.numbering.learn(l.last, n)
		l.last = n
		return None, 0
	}
	cursor := l.last
	switch {
	case !n.isDecimal: // it may be a greeting
		return None, 0
	case n == cursor:
		l.hasReplayed, l.isBehind = l.hasReplayed || l.isBehind, false
		return None, 0
	case n.value < cursor.value && l.hasReplayed:
		m.numbering.learn(cursor, n)
	case n.value < cursor.value && m.numbering != unordered:
		// Ids that creep upwards below the cursor have begun anew, whatever the messages look like.
		isLive := seen == Unsure && l.wasUnsure && waited >= replayPause
		if seen != New && !isLive {
			l.isBehind, l.wasUnsure = true, seen == Unsure
			return None, 0
		}
		loss, m.inherited = FellBack, number{}
	case n.value == cursor.value+1:
		l.isProven = l.isProven || m.numbering == counting
		m.numbering.learn(cursor, n)
	case m.numbering == counting && seen != Repeat && !l.isProven:
		loss, missing = Skipped, n.value-cursor.value-1
	}
	if n.value != cursor.value+1 {
		m.numbering.interrupt()
	}
	*l = link{last: n, isProven: l.isProven && loss == None}
	if loss != None {
		m.isDoubted = false
	}
	return loss, missing
}

// BareID takes an id that has come without a message. Such ids show only at the end of a read, so those of
// messages will seem to skip. But one that begins a connection says where the origin is.
func (m *Machine) BareID(id string) (loss Loss, missing uint64) {
	n := numberOf(id)
	if n == m.link.last {
		return None, 0
	}
	if m.link.isJoining || !m.link.last.isDecimal {
		return m.Message(id, Unsure, 0)
	}
	if n.isDecimal {
		m.numbering = min(m.numbering, skipping)
	}
	m.link.last = n
	return None, 0
}

// IsBehind reports whether the origin is sending what precedes the cursor, which must then stay.
func (m *Machine) IsBehind() bool { return m.link.isBehind }

// IsProven reports whether this connection is known to continue exactly after the cursor.
func (m *Machine) IsProven() bool { return m.link.isProven }

// Reported is called when all topics get a gap for another reason. It explains whatever the next id is.
func (m *Machine) Reported() { m.link, m.isDoubted = link{}, false }

// Confirmed is called when the origin, being a relay or an origin.Feed, names the id that it resumes after.
func (m *Machine) Confirmed(id string) { m.isDoubted = m.isDoubted && id != m.cursor }

// Event is called before each event, and returns the loss that precedes it. Call Reported after its gap.
func (m *Machine) Event() Loss {
	if m.isDoubted {
		return Restart
	}
	return None
}

// Sendable reports whether a header can contain the id unchanged (RFC 9110, section 5.5).
func Sendable(id string) bool {
	const most = 8 << 10 // bytes; common limit of servers for a header
	for i := 0; i < len(id); i++ {
		if id[i] < ' ' && id[i] != '\t' || id[i] == 0x7f {
			return false
		}
	}
	return len(id) <= most
}
