package views

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

const (
	recordEvery = 5 * time.Second // or sooner, so that a successor finds the cursor in the ring
	gapEvery    = time.Second     // at most, since the whole state follows a gap
)

// A source is a topic that a view reads at this relay.
type source struct {
	// Static.
	view              *view
	topic, log        string
	output, outputLog string // of the events that name no other topic
	invalid           error  // why output is no topic's name

	schedule

	// Owned by the view's goroutine.
	in agree.Inspection
	progress
	step       step
	inRound    bool
	listed     bool   // the output has had its name as a key, even if this relay's copy does not show that yet
	recorded   uint64 // 1 + the sequence of the recorded cursor; 0 = none
	recordedAt time.Time
	pinned     map[string]string // the logs that it needs here, with the id of its last event in each
	epoch      uint64
	epochKey   string // the publish key for events of that epoch
}

// progress is how far a source's outputs are committed.
type progress struct {
	placed     bool // the cursor is known
	cursor     ringbuf.Cursor
	backlog    []input // precedes the events at the cursor
	wholeAfter uint64  // the output has each event after this one
	lastBeat   time.Time
	lastGap    time.Time
	over       bool // the end was passed on
	erased     bool // and so was the erasure
}

// An input is an event, with the publish key and number of its outputs.
type input struct {
	ringbuf.Event
	key      string
	number   uint64
	restated bool // it does not follow its predecessor in the log
}

// A step is a source's part of a round. Its progress counts once its outputs are committed.
type step struct {
	progress
	first, end int       // of its outputs in view.batch
	records    bool      // the cursor from before the step follows them
	due        time.Time // of the next input; zero = there is none
	bases      map[string]*bases
	err        error
}

var errOpening = errors.New("a log is not complete at this relay yet")

// begin appends the outputs that are due to the view's batch.
func (s *source) begin(ctx context.Context, was schedule) {
	v, now := s.view, time.Now()
	s.step = step{first: len(v.batch)}
	st := &s.step
	if s.in.Head = max(s.in.Head, was.announced); was.changed || !s.placed {
		st.err = s.inspect(ctx)
	}
	if st.progress = s.progress; st.err == nil && s.placed {
		if st.err = s.invalid; st.err == nil {
			s.read(ctx, now)
		}
	}
	if st.err != nil {
		v.batch = v.batch[:st.first]
	}
	s.arrange()
	st.end = len(v.batch)
	if st.records = s.isUnrecorded() && !s.recordAt().After(time.Now()); st.records {
		v.batch, s.recordedAt = append(v.batch, s.record()), now
	}
}

// inspect learns what has happened to the log, and finds the source's place in it.
func (s *source) inspect(ctx context.Context) error {
	node := s.view.all.node
	in, err := node.Inspect(ctx, s.log)
	if err != nil || in.Ring == nil {
		return cmp.Or(err, errOpening)
	}
	if in.Ring != s.in.Ring {
		s.progress = progress{}
	}
	// A topic that only has subscribers gets no cursor log, since any client can make one.
	if s.in = in; s.placed || in.Head == 0 && in.Ended.IsZero() {
		return nil
	}
	s.keep(agree.CursorLog+s.log, true)
	cursors, err := node.Inspect(ctx, agree.CursorLog+s.log)
	if err != nil || cursors.Ring == nil {
		return cmp.Or(err, errOpening)
	}
	s.placed, s.recorded, s.recordedAt = true, 0, time.Time{}
	e, found := cursors.Ring.Newest(s.view.name)
	at, err := ringbuf.ParsePosition(string(dataOf(e.Body)))
	if !found || err != nil {
		s.start()
		return nil
	}
	if cursor, known := in.Ring.Locate(at.String()); known {
		s.cursor, s.recorded = cursor, cursor.Seq()+1
	} else if route := in.Route(ringbuf.Place{At: at}); route.Found == ringbuf.Known {
		s.cursor = ringbuf.CursorAfter(route.After) // where a lost branch began
	}
	return nil // otherwise it is the cursor of a former topic with this name
}

// start places a source that the view has never read. It begins with the state as of the delay.
func (s *source) start() {
	v, ring := s.view, s.in.Ring
	at, oldest := ring.Since(v.began.Add(-v.Delay)), ring.Oldest()
	if v.merges { // the state has only the last patch of each key
		at = oldest
	}
	created := int64(ring.Before(ringbuf.CursorAfter(1)).Epoch >> ringbuf.RandomBits)
	if at.Seq() == 0 || at == oldest && created >= v.began.Unix() {
		return // the view is owed all events
	}
	s.cursor, s.wholeAfter, s.backlog = at, at.Seq(), s.stateAt(at, at)
	for v.merges && s.cursor.Seq() < s.in.Head { // any key may lack its first patches, so the gap follows all
		e, _, ok := ring.Step(&s.cursor)
		if !ok {
			break
		}
		s.backlog = append(s.backlog, s.inputOf(&e, true))
	}
	if v.merges || ring.Partial() || ring.Outdated(nil) {
		s.backlog = append(s.backlog, s.gapAt(at))
	}
}

// stateAt returns the values as of a place, as far as the log has them, and the removals after since.
func (s *source) stateAt(at, since ringbuf.Cursor) (state []input) {
	ring := s.in.Ring
	events, _, _ := ring.Changes(new(ringbuf.Cursor), ringbuf.StateQuery{Since: since, UpTo: at, Bytes: math.MaxInt})
	for c := ring.Oldest(); s.view.Delay > 0 && c.Seq() < at.Seq(); { // for the keys that have changed since
		if e, _, ok := ring.Step(&c); ok {
			events = append(events, e)
		}
	}
	slices.SortFunc(events, func(a, b ringbuf.Event) int { return cmp.Compare(a.At.Seq, b.At.Seq) })
	var newest ringbuf.Compaction[*ringbuf.Event]
	for i := range events {
		if h := ringbuf.HeaderOf(events[i].Body); i == 0 || events[i].At != events[i-1].At {
			newest.AddToState(&h, &events[i])
		}
	}
	key := s.publishKey("state " + ring.Before(at).String())
	for e := range newest.All() {
		if _, removes := ringbuf.KeyOf(e.Body); !removes || e.At.Seq > since.Seq() || newest.Snapshot {
			state = append(state, input{*e, key, e.At.Seq, true})
		}
	}
	return state
}

// gapAt returns a gap of the view's own. It has no position, and is due at once.
func (s *source) gapAt(at ringbuf.Cursor) input {
	return input{Event: ringbuf.Event{Body: s.gapBody(nil)}, key: s.publishKey("gap " + s.in.Ring.Before(at).String()), number: 1}
}

func (s *source) publishKey(part string) string {
	if s.view.Transform != "" { // its outputs have other numbers
		part += " transformed"
	}
	return "view\x00" + s.view.name + "\x00" + s.topic + "\x00" + part
}

// inputOf identifies an event by where it was first committed, on whichever side of a partition.
func (s *source) inputOf(e *ringbuf.Event, restated bool) input {
	at := cmp.Or(s.in.Origins[e.At.Seq], e.At)
	if at.Epoch != s.epoch {
		s.epoch, s.epochKey = at.Epoch, s.publishKey(ringbuf.Position{Epoch: at.Epoch}.String())
	}
	return input{*e, s.epochKey, at.Seq, restated}
}

// read emits the inputs that are due, and notes when the next one is.
func (s *source) read(ctx context.Context, now time.Time) {
	v, st := s.view, &s.step
	waits := func(due time.Time) bool {
		if due.After(now) || v.Every == 0 && len(v.batch)-st.first >= roundEvents {
			st.due = due
		}
		return !st.due.IsZero()
	}
	if s.in.Erased {
		st.backlog, st.cursor = nil, ringbuf.CursorAfter(s.in.Head)
	}
	if v.Every > 0 && (len(st.backlog) > 0 || st.cursor.Seq() < s.in.Head) {
		if waits(st.lastBeat.Add(v.Every)) {
			return
		}
		st.lastBeat = now
	}
	for st.err == nil && (len(st.backlog) > 0 || st.cursor.Seq() < s.in.Head) {
		if len(st.backlog) > 0 {
			if waits(v.dueOf(st.backlog[0].Commit, now)) {
				return
			}
			s.emit(ctx, &st.backlog[0])
			if st.backlog = st.backlog[1:]; len(st.backlog) == 0 {
				st.backlog, s.recordedAt = nil, time.Time{}
			}
			continue
		}
		next := st.cursor
		e, lost, ok := s.in.Ring.Step(&next)
		switch {
		case lost > 0 && s.catchUp():
		case lost > 0 && !waits(st.lastGap.Add(gapEvery)):
			s.count(reasonRetention, errRetention)
			st.backlog = append([]input{s.gapAt(next)}, s.stateAt(next, st.cursor)...)
			st.cursor, st.wholeAfter, st.lastGap = next, next.Seq(), now
		case !ok || waits(v.dueOf(e.Commit, now)):
			return
		default:
			in := s.inputOf(&e, v.Every > 0)
			s.emit(ctx, &in)
			st.cursor = next
		}
	}
	switch {
	case st.err != nil || s.in.Ended.IsZero() || st.over && st.erased == s.in.Erased:
	case s.in.Erased && v.Prefix != "" || !waits(v.dueOf(s.in.Ended, now)):
		s.end(ctx)
		st.over, st.erased = true, s.in.Erased
	}
}

var errRetention = errors.New("the source evicted events before the view read them: raise its events, bytes or age")

// dueOf returns when an event may appear. Commit times are rounded down to milliseconds.
func (v *view) dueOf(commit, now time.Time) time.Time {
	switch {
	case commit.IsZero() || v.Delay == 0 && commit.After(now):
		return now
	case v.Delay == 0:
		return commit
	}
	return commit.Add(v.Delay + time.Millisecond)
}

// catchUp takes the newest event of each key from the state, if conflation would keep no other of
// the evicted events.
func (s *source) catchUp() bool {
	st, ring, head := &s.step, s.in.Ring, ringbuf.CursorAfter(s.in.Head)
	if s.view.Every == 0 || s.view.Transform != "" {
		return false
	}
	from := st.cursor
	events, _, lost := ring.Changes(&from, ringbuf.StateQuery{Since: st.cursor, UpTo: head, Bytes: math.MaxInt})
	oldest := ringbuf.CursorAfter(min(ring.Oldest().Seq(), head.Seq()))
	if lost || ring.MissedUnkeyed(st.cursor) {
		return false
	}
	for i := range events {
		if events[i].At.Seq <= oldest.Seq() {
			st.backlog = append(st.backlog, s.inputOf(&events[i], true))
		}
	}
	st.cursor = oldest // the rest of the log may have events without a key
	return true
}

func (s *source) isUnrecorded() bool {
	return s.placed && len(s.backlog) == 0 && s.recorded != s.cursor.Seq()+1
}

// recordAt returns when the cursor is to be recorded.
func (s *source) recordAt() time.Time {
	if s.recordedAt.IsZero() {
		return time.Now()
	}
	if s.placed && s.cursor.Seq() > s.recorded+max(64, uint64(s.in.Ring.Len()/8)) {
		return s.recordedAt.Add(20 * time.Millisecond)
	}
	return s.recordedAt.Add(recordEvery)
}

func (s *source) record() ringbuf.Submission {
	h := ringbuf.Header{Key: []byte(s.view.name)}
	body := append(h.Append(nil), "data: "+s.in.Ring.Before(s.cursor).String()+"\n"...)
	return ringbuf.Submission{Log: agree.CursorLog + s.log, Entry: ringbuf.Entry{Body: body}}
}

// keep says whether the source needs a log at this relay.
func (s *source) keep(log string, needed bool) {
	switch _, pinned := s.pinned[log]; {
	case needed && !pinned:
		if s.pinned == nil {
			s.pinned = map[string]string{}
		}
		s.pinned[log] = ""
		s.view.all.pin(log, 1)
	case pinned && !needed:
		delete(s.pinned, log)
		s.view.all.pin(log, -1)
	}
}

func (s *source) release() {
	if s.timer != nil {
		s.timer.Stop()
	}
	for log := range s.pinned {
		s.keep(log, false)
	}
}
