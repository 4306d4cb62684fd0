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

// advance moves the cursor.
func (p *pull) advance(cursor string) {
	p.continuity.Advance(cursor)
	p.save()
}

// save passes on the place of a Run, and its Bookmark.
func (p *pull) save() {
	if s := p.source; s.Template == "" && s.Moved != nil && !p.repair.holdsPlace() {
		s.Moved(p.place())
	}
	p.saveBookmark()
}

// saveBookmark is for a change that leaves the Place as it is.
func (p *pull) saveBookmark() {
	s := p.source
	switch {
	case p.repair.holdsPlace():
	case s.Template != "" && s.TopicBookmarked != nil:
		s.TopicBookmarked(p.topic, p.bookmark())
	case s.Template == "" && s.Bookmarked != nil:
		b := p.bookmark()
		if last := s.lastEvent.Load(); last != 0 {
			b.LastEvent = steady.Time(last)
		}
		s.Bookmarked(b)
	}
}

func (p *pull) bookmark() Bookmark {
	known := p.continuity.Bookmark()
	place := Place{Cursor: known.Cursor, Begun: p.begun}
	return Bookmark{Place: place, Connected: known.Connected, Numbering: known.Numbering.String()}
}

func (p *pull) place() Place { return Place{Cursor: p.continuity.Cursor(), Begun: p.begun} }

// silenceSince returns the time since a Bookmark's LastEvent, which another clock may have given.
func silenceSince(lastEvent time.Time) time.Duration {
	if lastEvent.IsZero() {
		return 0
	}
	return max(time.Since(lastEvent), 0)
}
