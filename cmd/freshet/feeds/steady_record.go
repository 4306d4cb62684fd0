package feeds

import (
	"time"

	"freshet/origin"
)

// progress is where a successor continues.
type progress struct {
	origin.Bookmark
	backlog bool // see origin.Source.Backlog
	// silence is how much of event_timeout had passed when the last key was released. It replaces LastEvent
	// while no keys are wanted, and is 0 otherwise. So keys that were wanted when the last relay stopped count
	// as wanted until one runs again.
	silence time.Duration
	isOld   bool // an older release has recorded it, so time without keys may have followed LastEvent
}

// advance returns the progress at a pull's next Bookmark, which has no LastEvent while no keys are wanted.
func (p progress) advance(b origin.Bookmark, backlog bool) progress {
	next := progress{Bookmark: b, backlog: backlog}
	switch {
	case !b.LastEvent.IsZero():
	case p.LastEvent.IsZero():
		next.silence = p.silence
	default:
		next.silence = time.Since(p.LastEvent)
	}
	return next
}

// resume returns the progress with which a pull starts now.
func (p progress) resume() progress {
	if p.silence > 0 {
		p.LastEvent, p.silence = time.Now().Add(-p.silence), 0
	}
	return p
}

// A record is an entry of a feed's log, as JSON.
type record struct {
	Claim   uint64 `json:"claim,omitempty"`  // the epoch under which a relay begins to pull; then the other fields are empty
	Cursor  []byte `json:"cursor,omitempty"` // see origin.Place
	Begun   bool   `json:"begun,omitempty"`
	Backlog bool   `json:"backlog,omitempty"`

	Waits map[string]time.Time `json:"waits,omitempty"` // see origin.Throttle

	Removals origin.Removals `json:"removals,omitzero"` // nil = unchanged; empty = none are owed

	Continuity *continuityRecord `json:"continuity,omitempty"` // nil = a release before 0.6.0 has written the record
}

// A continuityRecord has the rest of an origin.Bookmark.
type continuityRecord struct {
	Connected bool   `json:"connected,omitempty"`
	Numbering string `json:"numbering,omitempty"`
	LastEvent int64  `json:"last_event,omitempty"` // in Unix milliseconds; 0 = no event is expected
	Silence   int64  `json:"silence,omitempty"`    // in milliseconds; see progress.silence
}

func recordOf(p progress, waits map[string]time.Time) record {
	c := &continuityRecord{
		Connected: p.Connected, Numbering: p.Numbering, LastEvent: millisecondsOf(p.LastEvent), Silence: p.silence.Milliseconds(),
	}
	return record{Cursor: []byte(p.Cursor), Begun: p.Begun, Backlog: p.backlog, Waits: waits, Continuity: c}
}

// progress returns what a record says that is no claim. It was committed at a time in Unix milliseconds, and
// follows the progress before.
func (r *record) progress(committed int64, before progress) progress {
	p := progress{backlog: r.Backlog}
	p.Place = origin.Place{Cursor: string(r.Cursor), Begun: r.Begun}
	if c := r.Continuity; c != nil {
		p.Connected, p.Numbering, p.LastEvent = c.Connected, c.Numbering, timeOf(c.LastEvent)
		p.silence = time.Duration(c.Silence) * time.Millisecond
		return p
	}
	// An older release does not say whether it had a connection. It records after each event, so none is
	// newer than the first record with the same cursor.
	p.Connected, p.LastEvent, p.isOld = true, timeOf(committed), true
	if p.Cursor != "" && p.Cursor == before.Cursor {
		p.Numbering, p.LastEvent = before.Numbering, before.LastEvent
	}
	return p
}

func millisecondsOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func timeOf(unixMilliseconds int64) time.Time {
	if unixMilliseconds == 0 {
		return time.Time{}
	}
	return time.UnixMilli(unixMilliseconds)
}
