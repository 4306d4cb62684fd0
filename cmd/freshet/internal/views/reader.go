package views

import (
	"cmp"
	"math"
	"slices"
	"time"

	"freshet/cluster/agree"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A reader is the state machine of one source of a view. It has no I/O and no clock: the view tells
// it what the source's log looks like, lets it take a step, and accepts the step once its outputs are
// committed.
type reader struct {
	*rules
	topic             string // the source
	output, outputLog string // its default output

	// log is the source's log. The reader reads no further than log.Head.
	log agree.Inspection

	// arrivals has those of the events that wait for the delay, and endArrived that of the log's end.
	arrivals   arrivals
	endArrived time.Time

	// placed says that the reader has found its place in log.Ring. Until then, all below is zero.
	placed bool
	// trial is set while the program runs over the past of a new source. No output precedes its end.
	trial *trial
	// finder is set while a review takes several steps.
	finder *finder
	progress

	// recorded is what the cursor log has. It never passes the reader's progress.
	recorded milestone
	// recordedAt is when a record was last attempted. Zero makes the next one due at once.
	recordedAt time.Time

	// markedAt is where the default output was last seen to have missingBody. A list's is in reach.
	markedAt ringbuf.Position

	// epochKey is the publish key for the events of epoch. Both only save its allocation.
	epoch    uint64
	epochKey string
}

// progress is how far a source is passed on. A step changes a copy, which replaces the reader's only
// if all its outputs are committed. So a failed step is repeated from the same place.
type progress struct {
	// cursor is the place in the log. Each event before it is passed on, is in queue, or was skipped at
	// the start or after a gap.
	cursor ringbuf.Cursor
	// queue has the inputs that precede the event at the cursor: the source's state, and the view's own
	// gaps. It is not recorded, so neither is the cursor while it has any.
	queue []input
	// wholeAfter is the newest event that was skipped. All between it and the cursor were read.
	wholeAfter uint64

	// lastWithheld is the newest event of the log with a patch that was withheld; 0 = there is none.
	lastWithheld uint64

	// lastBeat is when the newest interval of Every began. midBeat says that a step has stopped short
	// of that beat's events, so the next one does not wait.
	lastBeat time.Time
	midBeat  bool
	// lastEviction is when the reader last found its next event evicted.
	lastEviction time.Time
	// confirmAt is when losses.unconfirmed is due; zero = a successor has not taken a step yet.
	confirmAt time.Time

	// ending is how much of the source's end the output has. It only rises.
	ending ending

	losses  losses
	repair  repair
	checks  checks
	reviews reviews
}

type ending uint8

const (
	notEnded ending = iota
	ended
	erased
)

// An input is an event, with the publish key and number of its outputs.
type input struct {
	ringbuf.Event
	key      string
	number   uint64
	restated bool // it is taken from the state, so its predecessors in the log may be skipped
}

func newReader(r *rules, topic string) reader {
	output := r.outputOf(topic)
	return reader{rules: r, topic: topic, output: output, outputLog: sse.LogName(output)}
}

// observe takes a new description of the source's log. If that was replaced, the reader loses its place.
func (r *reader) observe(log agree.Inspection) {
	if log.Ring != r.log.Ring {
		reviews := r.reviews
		*r = newReader(r.rules, r.topic)
		r.reviews = reviews
	}
	r.log = log
}

// grow takes the log's new head.
func (r *reader) grow(head uint64) { r.log.Head = max(r.log.Head, head) }

// needsPlace reports whether place must be called. A topic that only has subscribers needs none, and
// gets no cursor log, since any client can make one.
func (r *reader) needsPlace() bool {
	return !r.placed && (r.log.Head > 0 || !r.log.Ended.IsZero())
}

// place finds where to read, from the newest record in the source's cursor log, which can be nil.
func (r *reader) place(body []byte, all layout) {
	r.placed = true
	rec, ok := parseRecord(body)
	if !ok {
		r.start(all)
		return
	}
	if cursor, known := r.log.Ring.Locate(rec.at.String()); known {
		r.cursor, r.losses = cursor, rec.losses
		r.ending = min(rec.ending, r.sourceEnding()) // a restore can undo an end
		r.recorded = milestone{cursor.Seq() + 1, rec.ending, rec.losses.unconfirmed}
	} else if route := r.log.Route(ringbuf.Place{At: rec.at}); route.Found == ringbuf.Known {
		r.cursor, r.losses = ringbuf.CursorAfter(route.After), rec.losses // where a lost branch began
	}
	// Otherwise the record is of a former topic with this name, and all events are owed.
	r.checks.wanted = r.losses.missing != noOutput
	r.losses.unconfirmed = r.losses.unconfirmed && r.program != nil // a reload may have removed it
}

// sourceEnding returns how far the source itself has ended.
func (r *reader) sourceEnding() ending {
	switch {
	case r.log.Erased:
		return erased
	case !r.log.Ended.IsZero():
		return ended
	}
	return notEnded
}

// publishKey returns the key for one series of numbered outputs. Relays of different releases take
// over from each other, so keys and numbers are a stored format.
func (r *reader) publishKey(series string) string {
	if r.program != nil { // its outputs have other numbers
		series += " transformed"
	}
	return "view\x00" + r.name + "\x00" + r.topic + "\x00" + series
}

// inputOf identifies an event by where it was first committed, on whichever side of a partition.
func (r *reader) inputOf(e *ringbuf.Event, restated bool) input {
	at := cmp.Or(r.log.Origins[e.At.Seq], e.At)
	if at.Epoch != r.epoch {
		r.epoch = at.Epoch
		r.epochKey = r.publishKey(ringbuf.Position{Epoch: at.Epoch}.String())
	}
	return input{*e, r.epochKey, at.Seq, restated}
}

// ownGap returns a gap that the source's log does not have. It is due at once.
func (r *reader) ownGap(series string, at ringbuf.Cursor) input {
	return input{
		Event:  ringbuf.Event{Body: gapBody(r.topic, nil)},
		key:    r.publishKey(series + " " + r.log.Ring.Before(at).String()),
		number: 1,
	}
}

// markGap returns the gap that follows the state of a marked source, of which the view has read the
// events up to seen. The source may have lost keys that only later ones had.
func (r *reader) markGap(series string, at, seen ringbuf.Cursor) input {
	gap := r.ownGap(series, at)
	lostUpTo, partial := r.log.Ring.LostUpTo()
	if partial && lostUpTo >= seen.Seq() {
		gap.Body = partialBody(r.topic)
	}
	return gap
}

// stateAt returns the values as of a place, as far as the log has them, and the removals after since.
func (r *reader) stateAt(at, since ringbuf.Cursor) (state []input) {
	ring := r.log.Ring
	events := changes(ring, since, at)
	if r.Delay > 0 { // for the keys that have changed since
		events = inOrder(events, retained(ring, at))
	}
	var newest ringbuf.Compaction[*ringbuf.Event]
	for i := range events {
		h := ringbuf.HeaderOf(events[i].Body)
		newest.AddToState(&h, &events[i])
	}
	key := r.publishKey("state " + ring.Before(at).String())
	for e := range newest.All() {
		_, removes := ringbuf.KeyOf(e.Body)
		if !removes || e.At.Seq > since.Seq() || newest.Snapshot {
			state = append(state, input{*e, key, e.At.Seq, true})
		}
	}
	return state
}

// changes returns the values that last changed up to a place, and the removals among them after since.
func changes(ring *ringbuf.Ring, since, upTo ringbuf.Cursor) []ringbuf.Event {
	events, _, _ := ring.Changes(new(ringbuf.Cursor), ringbuf.StateQuery{Since: since, UpTo: upTo, Bytes: math.MaxInt})
	return events
}

// values returns a log's state.
func values(ring *ringbuf.Ring) []ringbuf.Event {
	head := ring.Latest()
	return changes(ring, head, head)
}

// retained returns the events that a log has before a place.
func retained(ring *ringbuf.Ring, upTo ringbuf.Cursor) (events []ringbuf.Event) {
	for c := ring.Oldest(); c.Seq() < upTo.Seq(); {
		e, lost, ok := ring.Step(&c)
		if ok {
			events = append(events, e)
		} else if lost == 0 {
			break
		}
	}
	return events
}

// inOrder returns the union of two lists of a log's events.
func inOrder(a, b []ringbuf.Event) []ringbuf.Event {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(a, b ringbuf.Event) int { return cmp.Compare(a.At.Seq, b.At.Seq) })
	return slices.CompactFunc(all, func(a, b ringbuf.Event) bool { return a.At == b.At })
}

// isOutdated reports whether a key's value precedes a gap.
func isOutdated(ring *ringbuf.Ring, key string) bool {
	return ring.Outdated(nil) && ring.Outdated(ringbuf.NewKeySet([]string{key}, nil).Filter())
}

// isMarked reports whether subscribers see a log's state as partial.
func isMarked(ring *ringbuf.Ring) bool { return ring.Partial() || ring.Outdated(nil) }
