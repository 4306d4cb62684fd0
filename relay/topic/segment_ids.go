package topic

import (
	"time"

	"freshet/ringbuf"
)

// The last id of a segment is POSITION~X-0, the form of an id with an idDigest. The boundary is in the
// bits of X above the digest. A relay that knows no boundaries takes all of X for a digest, which it
// needs only if its log lacks the position.

// boundaryCycle is the number of seconds after which boundaries repeat in ids: 97 days. They count
// from 1, since 0 means none.
const boundaryCycle = 1<<(64-digestBits) - 1

// withBoundary returns the digest with a boundary; zero = none.
func (d idDigest) withBoundary(at time.Time) idDigest {
	if at.IsZero() {
		return d
	}
	return d | idDigest(1+at.Unix()%boundaryCycle)<<digestBits
}

// withoutBoundary returns the digest of the origin's id alone; 0 = none.
func (d idDigest) withoutBoundary() idDigest { return d & (1<<digestBits - 1) }

// boundary returns the boundary that is nearest to now; zero = there is none.
func (d idDigest) boundary(now time.Time) time.Time {
	field := int64(d >> digestBits)
	if field == 0 {
		return time.Time{}
	}
	ahead := (field - 1 - now.Unix()%boundaryCycle + boundaryCycle) % boundaryCycle
	if ahead > boundaryCycle/2 {
		ahead -= boundaryCycle
	}
	return time.Unix(now.Unix()+ahead, 0)
}

// beforeFirstEvent is the place in an empty log. Each relay draws its own epoch for such a log, and
// ignores the epoch when the sequence is 0. firstPlace will not do, because it asks for the archive.
var beforeFirstEvent = ringbuf.Position{Epoch: 1}

// placeAtCut returns the id of the cursor in a form that does not depend on how the reader got there.
// The id of a reader that catches up has no room for the boundary.
func (r *reader) placeAtCut(boundary time.Time) string {
	if r.catchup != nil {
		return r.place()
	}
	at := r.ring.Before(r.sub.cursor)
	if at.Seq == 0 {
		return idDigest(0).withBoundary(boundary).at(beforeFirstEvent)
	}
	var digest idDigest
	if id := r.idAt(r.sub.cursor); r.archived && id != at.String() {
		digest = digestOf([]byte(id))
	}
	return digest.withBoundary(boundary).at(at)
}
