package feeds

import (
	"context"
	"time"
)

// A topic's log does not say whether anybody was watching since its last event. So a pull records how much
// of the event_timeout has passed, in the topic's cursorLog. A record names the log's last event, so the next
// event voids it without a write. After an echo or a refresh, which ends no silence, the pull writes it again.

const (
	silenceRecordKey   = "template-silence" // no view has this name
	silenceLoadTimeout = 2 * time.Second    // the topic's first viewers wait meanwhile

	// eventlessPerDay is how many topics without events get their first record from one relay. If the origin opens
	// a stream for any name, strangers can make up such topics, whose cursor logs would displace publishers' topics.
	eventlessPerDay = 1000
)

// A silenceRecord is the data of an entry in a topic's cursor log, as JSON.
type silenceRecord struct {
	LastEvent int64 `json:"last_event"`           // in Unix milliseconds; 0 = the topic has had none
	Silence   int64 `json:"silence"`              // milliseconds with viewers and without news
	DownSince int64 `json:"down_since,omitempty"` // the mark's time, in Unix milliseconds; 0 = event_timeout has not expired
}

func (r silenceRecord) body() []byte { return encodeRecord(silenceRecordKey, r) }

func parseSilenceRecord(body []byte) (silenceRecord, bool) {
	return decodeRecord[silenceRecord](silenceRecordKey, body)
}

// A silenceRecorder loads and saves the silenceRecord for one pull of a topic. It takes one call at a time.
type silenceRecorder struct {
	log *cursorLog

	saved    silenceRecord // the newest in the log, as far as it is known
	hadEvent bool          // the topic has had one
	// isGuessed says that the record could not be read. The pull's count from saved.LastEvent is then a guess,
	// which must not replace the record.
	isGuessed bool
}

// load returns the record for a topic's last event, or zero. isKnown is false if the log cannot be read.
func (s *silenceRecorder) load(ctx context.Context, lastEvent time.Time) (_ silenceRecord, isKnown bool) {
	ctx, cancel := context.WithTimeout(ctx, silenceLoadTimeout)
	defer cancel()
	s.hadEvent = !lastEvent.IsZero()
	body, isKnown := s.log.newest(ctx, silenceRecordKey)
	if !isKnown {
		s.saved = silenceRecord{LastEvent: millisecondsOf(lastEvent)}
		s.isGuessed = s.hadEvent
		return silenceRecord{}, false
	}
	if r, ok := parseSilenceRecord(body); ok {
		s.saved = r
	}
	if s.saved.LastEvent != millisecondsOf(lastEvent) {
		return silenceRecord{}, true
	}
	return s.saved, true
}

// save commits a record, unless it says nothing new. After an error, the next call tries again.
func (s *silenceRecorder) save(ctx context.Context, r silenceRecord) {
	s.hadEvent = s.hadEvent || r.LastEvent != 0
	if !s.isNews(r) {
		return
	}
	if !s.hadEvent && !s.log.admit() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, topicRecordPause)
	defer cancel()
	if err := s.log.commit(ctx, r.body()); err == nil {
		s.saved, s.isGuessed = r, false
	}
}

func (s *silenceRecorder) isNews(r silenceRecord) bool {
	switch {
	case r.LastEvent == 0 && s.hadEvent: // the topic's log has left this relay
		return false
	case r.LastEvent != s.saved.LastEvent:
		// A record without an event would count again for a later topic with this name.
		isAmbiguous := s.saved.LastEvent == 0 && s.saved.Silence > 0
		return r.Silence > 0 || isAmbiguous
	case s.isGuessed:
		return false
	}
	hasOtherDate := r.DownSince != 0 && r.DownSince != s.saved.DownSince
	return r.Silence > s.saved.Silence || hasOtherDate
}
