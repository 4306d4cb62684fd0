package feeds

import (
	"context"
	"time"
)

// A topic's log does not say whether anybody was watching since its last event. So a pull records how much
// of the event_timeout has passed, in the topic's cursorLog. A record names the event
// from which it counts, so the next event voids it without a write.

const (
	silenceRecordKey   = "template-silence" // no view has this name
	silenceLoadTimeout = 2 * time.Second    // the topic's first viewers wait meanwhile
)

// A silenceRecord is the data of an entry in a topic's cursor log, as JSON.
type silenceRecord struct {
	LastEvent int64 `json:"last_event"` // in Unix milliseconds
	Silence   int64 `json:"silence"`    // milliseconds with viewers since then
}

func (r silenceRecord) body() []byte { return encodeRecord(silenceRecordKey, r) }

func parseSilenceRecord(body []byte) (silenceRecord, bool) {
	return decodeRecord[silenceRecord](silenceRecordKey, body)
}

// A topicSilence loads and saves the silenceRecord for one pull of a topic. It takes one call at a time.
type topicSilence struct {
	log   *cursorLog
	saved silenceRecord
	// isGuessed says that the record could not be read. The pull's count from saved.LastEvent is then a guess,
	// which must not replace the record.
	isGuessed bool
}

// load returns the recorded silence after an event. isKnown is false if the log cannot be read.
func (s *topicSilence) load(ctx context.Context, lastEvent time.Time) (silence time.Duration, isKnown bool) {
	ctx, cancel := context.WithTimeout(ctx, silenceLoadTimeout)
	defer cancel()
	body, isKnown := s.log.newest(ctx, silenceRecordKey)
	if !isKnown {
		s.saved, s.isGuessed = silenceRecord{LastEvent: lastEvent.UnixMilli()}, true
		return 0, false
	}
	r, ok := parseSilenceRecord(body)
	if !ok || r.LastEvent != lastEvent.UnixMilli() {
		return 0, true
	}
	s.saved = r
	return time.Duration(r.Silence) * time.Millisecond, true
}

// save records the silence after an event, unless as much is recorded. After an error, the next call tries again.
func (s *topicSilence) save(ctx context.Context, lastEvent time.Time, silence time.Duration) {
	r := silenceRecord{LastEvent: lastEvent.UnixMilli(), Silence: silence.Milliseconds()}
	if r.LastEvent == s.saved.LastEvent && (s.isGuessed || r.Silence <= s.saved.Silence) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, topicRecordPause)
	defer cancel()
	if err := s.log.commit(ctx, r.body()); err == nil {
		s.saved, s.isGuessed = r, false
	}
}
