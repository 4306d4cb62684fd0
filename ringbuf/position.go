package ringbuf

import (
	"errors"
	"math"
)

// A Position is the place of an event in its topic's log, and its permanent name. Sequences begin with 1, and
// a new epoch continues them. Sequence 0 is the place before the first event of a topic.
type Position struct {
	Epoch uint64
	Seq   uint64
}

// The low RandomBits bits of an epoch are random, drawn by the relay that begins it. The bits above are a counter that
// never goes back, and is at least the Unix time in seconds.
//
// The counter orders epochs. The random bits tell two relays apart that begin an epoch in the same second. With 30
// bits, that fails for two of a thousand relays once in two thousand clusters, and a position's text is two letters
// longer than with 16.
const RandomBits = 30

// ErrPosition is the error of ParsePosition.
var ErrPosition = errors.New("not a position: want <epoch>-<sequence>, both in base 36 and lower case")

// maxPositionText is the length of the longest position: two 64-bit numbers in base 36, and the dash.
const maxPositionText = 13 + 1 + 13

// String returns the position as text, "<epoch>-<sequence>" in base 36.
func (p Position) String() string {
	var text [maxPositionText]byte
	return string(p.append(text[:0]))
}

func (p Position) append(b []byte) []byte {
	b = appendBase36(b, p.Epoch)
	b = append(b, '-')
	return appendBase36(b, p.Seq)
}

// ParsePosition parses only what String returns (no capitals, signs or leading zeros), so that equal
// positions have equal text.
func ParsePosition(s string) (Position, error) {
	p, ok := parsePosition(s)
	if !ok {
		return Position{}, ErrPosition
	}
	return p, nil
}

func parsePosition(s string) (Position, bool) {
	if len(s) > maxPositionText {
		return Position{}, false
	}
	for i := range len(s) {
		if s[i] == '-' {
			epoch, ok := parseBase36(s[:i])
			if !ok {
				return Position{}, false
			}
			seq, ok := parseBase36(s[i+1:])
			return Position{Epoch: epoch, Seq: seq}, ok
		}
	}
	return Position{}, false
}

func parseBase36(s string) (uint64, bool) {
	if s == "" || s[0] == '0' && len(s) > 1 {
		return 0, false
	}
	var n uint64
	for i := range len(s) {
		var digit uint64
		switch c := s[i]; {
		case '0' <= c && c <= '9':
			digit = uint64(c - '0')
		case 'a' <= c && c <= 'z':
			digit = uint64(c-'a') + 10
		default:
			return 0, false
		}
		if n > (math.MaxUint64-digit)/36 {
			return 0, false
		}
		n = n*36 + digit
	}
	return n, true
}

// A Branch is the part of a log that belongs to one epoch: from sequence First up to the next branch.
type Branch struct {
	Epoch uint64
	First uint64
}

// A lineage lists the branches of a log, oldest first. It has at least one, and never changes. The first
// sequences increase, except that the first branch can be empty. Epochs need not increase: a relay that takes a
// topic over may have drawn its epoch before the one whose log it continues.
type lineage []Branch

// maxLineage is how many branches the ring remembers. It remembers more only while they have events.
const maxLineage = 64

// at returns the position of the event with sequence seq.
func (l lineage) at(seq uint64) Position {
	i := len(l) - 1
	for i > 0 && l[i].First > seq {
		i--
	}
	return Position{Epoch: l[i].Epoch, Seq: seq}
}

// branch returns the index of epoch, or -1.
func (l lineage) branch(epoch uint64) int {
	for i := len(l) - 1; i >= 0; i-- {
		if l[i].Epoch == epoch {
			return i
		}
	}
	return -1
}

// claims reports whether id is the text of a position in an epoch of the lineage. An origin's id must not be,
// since it would name another event.
func (l lineage) claims(id string) bool {
	p, ok := parsePosition(id)
	return ok && l.branch(p.Epoch) >= 0
}

// last returns the highest sequence that branch i can have.
func (l lineage) last(i int) uint64 {
	if i == len(l)-1 {
		return math.MaxUint64
	}
	return l[i+1].First - 1
}

// before returns the lowest sequence from which a client can resume in branch i. In the first branch that is
// the place before the first event.
func (l lineage) before(i int) uint64 {
	if i == 0 {
		return l[0].First - 1
	}
	return l[i].First
}

// newest returns the epoch of the next event.
func (l lineage) newest() uint64 { return l[len(l)-1].Epoch }

// begin returns a lineage with another epoch, which begins after head. If there are too many branches, it
// omits those whose events are all older than oldest.
func (l lineage) begin(epoch, head, oldest uint64) lineage {
	if n := len(l); n > 1 && l[n-1].First > head {
		l = l[:n-1] // that epoch has no events
	}
	for len(l) >= maxLineage && l[1].First <= min(oldest, head) {
		l = l[1:]
	}
	return append(append(make(lineage, 0, len(l)+1), l...), Branch{Epoch: epoch, First: head + 1})
}

// leadsTo reports whether l can be the lineage of a log with this head.
func (l lineage) leadsTo(head Position) bool {
	for i, b := range l {
		if b.First == 0 || i > 0 && (b.Epoch == l[i-1].Epoch || b.First < l[i-1].First) {
			return false
		}
		if i > 1 && b.First == l[i-1].First {
			return false
		}
	}
	return len(l) > 0 && l[len(l)-1].First <= head.Seq+1 && l.at(head.Seq) == head
}

// appendBase36 runs twice for every event. Unlike strconv, it divides by a constant, which is faster.
func appendBase36(dst []byte, n uint64) []byte {
	var text [13]byte
	for i := len(text) - 1; ; i-- {
		text[i] = "0123456789abcdefghijklmnopqrstuvwxyz"[n%36]
		if n /= 36; n == 0 {
			return append(dst, text[i:]...)
		}
	}
}
