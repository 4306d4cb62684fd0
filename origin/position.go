package origin

import (
	"context"
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/internal/steady"
)

// A Place says where in its stream a pull continues.
type Place struct {
	Cursor string // the origin's id to resume from; "" = it has given none
	Begun  bool   // events were committed; without a Cursor, events may be missing after them
}

// A Bookmark is all that one pull leaves to the next, perhaps in another process. With only its Place, the next
// one notices fewer losses, and EventTimeout starts again.
type Bookmark struct {
	Place
	// Connected says that the origin has served the feed. Without a Cursor, events may be missing since.
	Connected bool
	// Numbering is a short text that says whether the origin's ids count; "" = unknown.
	Numbering string
	// LastEvent is the time from which EventTimeout counts; zero = from the start of the next pull.
	LastEvent time.Time
}

// start decides where a pull resumes. topic is "" for a feed of many topics.
func (s *Source) start(ctx context.Context, topic string, from Bookmark, stored continuity.Stored) *continuity.Machine {
	hasOwnCursor := false
	if s.Transform != nil {
		_, hasOwnCursor = s.Transform.Uses()
	}
	rules := continuity.Rules{
		Resumes:    s.can.Resume,
		FromEvents: s.ResumesFromEvents(),
		AnyCursor:  s.can.UniqueIDs,
		Numbered:   s.can.Resume && !s.can.UniqueIDs && !s.can.Checkpoints && !hasOwnCursor,
		IsRelayID:  madeByRelay,
	}
	stored.Given = continuity.Bookmark{
		Cursor:    from.Cursor,
		Connected: from.Connected || from.Begun,
		Numbering: continuity.ParseNumbering(from.Numbering),
	}
	if topic != "" {
		stored.Tail = func() []string { return s.tail(ctx, topic) }
	}
	return continuity.Start(rules, stored)
}

// tail implements continuity.Stored.Tail.
func (s *Source) tail(ctx context.Context, topic string) []string {
	if log := s.optional.tail; log != nil {
		return log.Tail(ctx, topic)
	}
	if newest, given := s.newest(topic); given {
		return []string{newest}
	}
	return nil
}

// A position says how far a pull has got, in the origin's stream and in the log, and passes that on as a Bookmark.
type position struct {
	source *Source
	scope  *scope
	repair *repair

	continuity *continuity.Machine
	passedID   string // of the last message
	newest     string // the id of the log's newest event when this pull last wrote to it
	unproven   string // the cursor with which Run began, until the origin has proven a replay
	begun      bool   // the feed has committed an event or a gap
	inherited  bool   // an earlier pull has
}

// advance moves the cursor.
func (pos *position) advance(cursor string) {
	pos.continuity.Advance(cursor)
	pos.save()
}

// save passes on the place of a Run, and its Bookmark.
func (pos *position) save() {
	if s := pos.source; s.Template == "" && s.Moved != nil && !pos.repair.holdsPlace() {
		s.Moved(pos.place())
	}
	pos.saveBookmark()
}

// saveBookmark is for a change that leaves the Place as it is.
func (pos *position) saveBookmark() {
	s := pos.source
	switch {
	case pos.repair.holdsPlace():
	case s.Template != "" && s.TopicBookmarked != nil:
		s.TopicBookmarked(pos.scope.topic, pos.bookmark())
	case s.Template == "" && s.Bookmarked != nil:
		b := pos.bookmark()
		if last := s.lastEvent.Load(); last != 0 {
			b.LastEvent = steady.Time(last)
		}
		s.Bookmarked(b)
	}
}

func (pos *position) bookmark() Bookmark {
	known := pos.continuity.Bookmark()
	place := Place{Cursor: known.Cursor, Begun: pos.begun}
	return Bookmark{Place: place, Connected: known.Connected, Numbering: known.Numbering.String()}
}

func (pos *position) place() Place { return Place{Cursor: pos.continuity.Cursor(), Begun: pos.begun} }

// silenceSince returns the time since a Bookmark's LastEvent, which another clock may have given.
func silenceSince(lastEvent time.Time) time.Duration {
	if lastEvent.IsZero() {
		return 0
	}
	return max(time.Since(lastEvent), 0)
}

// resumeEarlier is called if an earlier pull brought events.
func (pos *position) resumeEarlier() { pos.begun, pos.inherited = true, true }

// holeHere returns a hole after the messages that are committed.
func (pos *position) holeHere(reason gapReason) hole {
	if pos.source.can.Checkpoints {
		return hole{lastEventID: pos.passedID, reason: reason}
	}
	return hole{lastEventID: pos.continuity.Cursor(), reason: reason}
}

// checkProof tells the Log if the origin continues exactly where an earlier Run has stopped.
func (pos *position) checkProof(ctx context.Context) {
	if pos.unproven == "" || !pos.continuity.IsProven() {
		return
	}
	if log := pos.source.optional.replays; log != nil && pos.unproven == pos.continuity.Cursor() {
		log.Replays(ctx)
	}
	pos.unproven = ""
}
