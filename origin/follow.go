package origin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/internal/replay"
	"freshet/origin/internal/steady"
	"freshet/ringbuf"
)

// Follow returns one of these if it has not asked the origin. Try again later.
var (
	ErrMaxPulls = errors.New("max_pulls topics are pulled already")
	ErrMissRate = errors.New("the relay has asked the origin for too many topics that it does not have, see miss_rate")
)

// Follow pulls one topic of a Template until ctx ends, and returns nil. It resumes where an earlier Follow of the topic
// has stopped, if that event is still the Log's newest. Otherwise it resumes from the place at, else from the Log's
// newest event.
//
// It calls opened whenever a stream of the topic opens; if that begins with a state (a poll, a Snapshot), when the
// state is committed or two seconds have passed without one, perhaps on another goroutine. After network trouble, 5xx
// and answers that are not an event stream, it tries again.
//
// Before the first call of opened, Follow can return a *StatusError with the origin's answer: 204 says that the topic
// has ended; 400, 401, 403, 404 and 410 refuse it. For MissFor, later calls return the same answer without asking the
// origin. If Follow returns nil before it calls opened, and ctx has not ended, the topic is not below Prefix.
//
// open says that another process has had the topic open. Then it has subscribers, and only one answer of the origin is
// final: that the topic has ended.
//
// Call Follow only once at a time for each topic. Calls for different topics can run at once.
func (s *Source) Follow(ctx context.Context, topic string, at Place, open bool, opened func()) error {
	return s.follow(ctx, topic, Bookmark{Place: at}, open, opener{opened: opened})
}

// FollowFrom is Follow with more than a Place. EventTimeout goes on where the topic's previous Follow has left it,
// or from LastEvent if that is more. A Bookmark that is Connected and has a Cursor must come from TopicBookmarked,
// and the Log must still have the events up to it. Unlike a viewer's id, that Cursor also counts if
// ResumesFromEvents is false. Connected without a Cursor says that events may have been missed.
//
// It calls opened later than Follow, and perhaps on another goroutine: when the origin's replay is committed. That
// counts as over when the stream has been quiet for 30 ms, has been read for 250 ms, or ends. In the middle of an
// event it waits for up to two seconds. After a read error, an EOF inside an event or a failed commit, the next
// connection calls opened instead. On that retry, any EOF completes the replay, as does a read error between events.
func (s *Source) FollowFrom(ctx context.Context, topic string, at Bookmark, open bool, opened func()) error {
	return s.follow(ctx, topic, at, open, opener{opened: opened, awaitsReplay: true})
}

func (s *Source) follow(ctx context.Context, topic string, at Bookmark, open bool, o opener) error {
	if err := s.setUp(); err != nil {
		return err
	}
	if s.Template == "" {
		return fmt.Errorf("origin: feed %s has no template to follow topics by", s.Name)
	}
	if !strings.HasPrefix(topic, s.Prefix) {
		return nil
	}
	status, refused := s.template.admit(topic, time.Now())
	for refused == unaskedBusy && s.MakeRoom != nil && s.MakeRoom(ctx) {
		status, refused = s.template.admit(topic, time.Now())
	}
	switch refused {
	case "":
	case unaskedMiss:
		s.Metrics.unasked[refused].Inc()
		return &StatusError{Status: status}
	case unaskedBusy:
		s.Metrics.unasked[refused].Inc()
		return fmt.Errorf("feed %s: %w", s.Name, ErrMaxPulls)
	case unaskedRate:
		s.Metrics.unasked[refused].Inc()
		return fmt.Errorf("feed %s: %w", s.Name, ErrMissRate)
	}
	p := s.newTopicPull(ctx, topic, at, open)
	s.following.Store(topic, p)
	if s.template.count() == 1 { // nobody has waited for an event so far
		s.lastEvent.Store(steady.Now())
	}
	o.everOpen = open
	p.opener = o
	stopSaving := p.startSavingSilence(ctx)
	err := p.run(ctx)
	stopSaving()
	s.following.Delete(topic)
	var answer *StatusError
	if errors.As(err, &answer) && !p.opener.everOpen {
		s.template.miss(topic, answer.Status, time.Now())
		s.template.release(topic, place{})
		return answer
	}
	s.template.keepPause(topic, pause{later(p.pause.until, p.caller.advised), p.pause.failures})
	reached := &p.out.position
	s.template.release(topic, place{bookmark: reached.continuity.Bookmark(), newest: reached.newest, silence: p.scope.health.Silence()})
	return nil
}

// newTopicPull returns the pull for a Follow.
func (s *Source) newTopicPull(ctx context.Context, topic string, at Bookmark, open bool) *pull {
	newest, _ := s.newest(topic)
	last := s.template.lastPlace(topic)
	stored := continuity.Stored{IsTemplate: true, IsRecorded: at.Connected, Left: last.bookmark, LeftAt: last.newest, Newest: newest}
	at.Connected = at.Connected || open
	silence := silenceSince(at.LastEvent)
	if last.newest == newest {
		silence = max(silence, last.silence)
	}
	url := expandURL(s.Template, s.Prefix, topic)
	p := s.newPull(topic, []string{url}, s.start(ctx, topic, at, stored), s.template.lastPause(topic), silence)
	p.out.position.newest = newest
	p.out.position.begun = at.Begun || newest != "" || last.newest != ""
	if !p.out.position.begun {
		p.caller.session.Unproven()
	}
	return p
}

// SetWatched says whether a topic that is being followed has viewers. EventTimeout rests while it has none.
func (s *Source) SetWatched(topic string, isWatched bool) {
	if p, ok := s.following.Load(topic); ok {
		p.(*pull).scope.health.SetWatched(isWatched)
	}
}

// SetPolled replaces SetWatched when a topic's last viewer has left right after it was served, as a client that polls
// does. EventTimeout keeps running. But if there was an event since that viewer came, it may have come for that alone,
// so the time after it counts only once another poll follows.
func (s *Source) SetPolled(topic string, came time.Time) {
	if p, ok := s.following.Load(topic); ok {
		p.(*pull).scope.health.SetPolled(came)
	}
}

// ResumesFromEvents reports whether the origin can resume after an id that subscribers have seen.
// That is not so with a Mapper, a Transform or merging, or if the origin never replays.
func (s *Source) ResumesFromEvents() bool {
	return s.setUp() == nil && s.can.Resume && !s.maps() && !s.mergesAll()
}

func (s *Source) newest(topic string) (id string, given bool) {
	if s.Log == nil {
		return "", false
	}
	return s.Log.Newest(topic)
}

// madeByRelay reports whether the id looks like a position, which a relay gives to events without an id. Its epoch
// contains the time when it began. Only an origin that is a relay itself can know such an id. It is sent to every
// origin, since any of them can be a relay.
func madeByRelay(id string) bool {
	at, err := ringbuf.ParsePosition(id)
	seconds := at.Epoch >> ringbuf.RandomBits
	return err == nil && seconds >= year2026 && seconds < year2100
}

// The years in which epochs began, in Unix seconds.
const (
	year2026 = 1_767_225_600
	year2100 = 4_102_444_800
)

// An opener is the callback for a pull's connections, and says when to call it.
type opener struct {
	opened       func() // is called for each connection; nil = nobody waits for the first
	awaitsReplay bool   // see FollowFrom

	everOpen    bool
	wasCutShort bool // a connection has ended during its replay
}

// newOpening returns the opening of a connection, or nil if nobody waits for its replay. whenUp is for the pull's health.
func (p *pull) newOpening(resumed bool) (o *replay.Opening, whenUp func()) {
	if p.opener.opened == nil {
		return nil, nil
	}
	isPoll := p.source.can.Poll > 0
	if p.opener.awaitsReplay {
		o = replay.NewOpening(p.opener.opened, isPoll)
	}
	begin := func() {
		p.source.template.hit(p.scope.topic, time.Now())
		if p.opener.awaitsReplay {
			o.Begin()
		} else {
			p.opener.opened()
		}
	}
	owesState := isPoll || p.source.Snapshot != "" && !resumed
	if owesState || p.conn.reader.isWaiting {
		return o, begin
	}
	begin()
	return o, nil
}
