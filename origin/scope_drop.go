package origin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"
)

// Whatever does not become an event passes drop. If it was data, it passes lose first.

// A LostError is for the drop function of Mapper.Map: the item is data, but cannot be published. Its
// topics get a gap. Any other error says that the item is no data, such as a heartbeat.
type LostError struct {
	Topics []string // "" = the feed's Topic, or all topics of the feed; none = the item names no valid one
	Err    error
}

func (e *LostError) Error() string { return e.Err.Error() }

func (e *LostError) Unwrap() error { return e.Err }

// A limitError says that an item is too large.
type limitError string

func (e limitError) Error() string { return string(e) }

var errSkipped = errors.New("skip lists the type")

func reasonOf(why error) dropReason {
	_, large := errors.AsType[limitError](why)
	_, failed := errors.AsType[*ProviderError](why)
	_, raised := errors.AsType[*transformError](why)
	loss, _ := errors.AsType[*LostError](why)
	switch {
	case loss != nil && len(loss.Topics) == 0:
		return droppedAddress
	case raised:
		return droppedTransform
	case errors.Is(why, errWithheld):
		return droppedWithheld
	case large, errors.Is(why, ErrMessageLimit):
		return droppedLarge
	case failed:
		return droppedFailure
	case errors.Is(why, errSkipped):
		return droppedSkipped
	}
	return droppedUnmapped
}

// explainEvery is how often the log explains drops of one kind.
const explainEvery = time.Minute

// drop counts something that does not become an event, and says why.
func (sc *scope) drop(reason dropReason, why error) {
	sc.count(reason, why)
	switch reason {
	case droppedSkipped, droppedFailure: // the operator has asked for it; health logs it
	case droppedUnmapped, droppedReserved, droppedUnwanted: // heartbeats, notices and late messages, as a rule
		sc.explain(slog.LevelInfo, "item dropped; further ones are only counted", reason, why, time.Hour)
	default:
		sc.explain(slog.LevelWarn, "item dropped", reason, why, explainEvery)
	}
}

func (sc *scope) count(reason dropReason, why error) {
	sc.source.Metrics.dropped[reason].Inc()
	if sc.source.Dropped != nil {
		sc.source.Dropped(why)
	}
}

// explain logs a drop, unless the feed has logged one like it within the pause.
func (sc *scope) explain(level slog.Level, message string, reason dropReason, why error, pause time.Duration) {
	if sc.source.mayExplain(message, string(reason), pause) {
		sc.log.Log(context.Background(), level, message, "reason", string(reason), "error", sc.source.Describe(why))
	}
}

// mayExplain limits the log lines of one kind to one for each pause.
func (s *Source) mayExplain(message, reason string, pause time.Duration) bool {
	key, now := [2]string{message, reason}, time.Now()
	if last, ok := s.explained.Load(key); ok && now.Sub(last.(time.Time)) < pause {
		return false
	}
	s.explained.Store(key, now)
	return true
}

// noteSkipped counts and logs data that is dropped.
func (sc *scope) noteSkipped(why error) {
	sc.count(reasonOf(why), why)
	sc.explain(slog.LevelWarn, "event skipped", reasonOf(why), why, explainEvery)
}

// gapReasonOf returns the reason of the gap for data that is dropped.
func gapReasonOf(why error) gapReason {
	if reasonOf(why) == droppedLarge {
		return gapLarge
	}
	return gapRefused
}

// unmapped is called for a stream's message of which nothing could be mapped.
func (sc *scope) unmapped(arrived time.Time, why error) {
	if err := sc.health.Unmapped(arrived, why); err != nil && sc.source.mayWarn() {
		sc.log.Warn("feed stopped matching its mapping", "error", sc.source.Describe(err))
	}
}

// maxKey is the limit of an event's key, in bytes. Publishers could not change or remove a longer one.
const maxKey = 256

// vet turns an item that exceeds a limit into a loss, and returns the output's kind.
func (sc *scope) vet(o *Output) OutputKind {
	e, s := &o.Event, sc.source
	if o.Kind != OutputItem || e.Control() {
		return o.Kind
	}
	data := e.Data
	if e.RepairUTF8(); len(data) > 0 && &data[0] != &e.Data[0] && s.mayExplain("not UTF-8", "", explainEvery) {
		sc.log.Warn("event changed: bytes that are not UTF-8 became U+FFFD")
	}
	if len(e.Key) > maxKey {
		o.Kind, o.Err = OutputLost, limitError(fmt.Sprintf("a key has %d bytes, the limit is %d", len(e.Key), maxKey))
	} else if size := len(e.Type) + len(e.Key) + len(e.Data); (s.maps() || o.Merge) && size > s.MaxEvent { // the transport bounds the others
		o.Kind, o.Err = OutputLost, limitError(fmt.Sprintf("an item of %d bytes is larger than max_event (%d bytes)", size, s.MaxEvent))
	}
	return o.Kind
}
