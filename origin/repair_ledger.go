package origin

import (
	"time"

	"freshet/origin/sse"
)

// A repair is what a pull knows about the losses that a response is to mend. It is nil without a SnapshotURL.
type repair struct {
	requests

	lost     topicSet  // the topics that the next response applies to
	lostAt   time.Time // a response must be newer
	streamed streamedKeys
	last     lastResponse
	response *response // it counts, and is not committed yet; nil = none

	stage       repairStage
	committed   int    // responses since the last loss; a skipped recheck counts too
	round       uint64 // of the last gap that outdated no value
	isApplying  bool
	isResending bool // repeats are being published again; see yieldToResponse

	hasStarted bool            // the pull has looked at its topics
	partial    []string        // those that were partial then, or that the last response has left so
	blank      map[string]bool // the topics that were marked for want of a first response; nil = none is wanted
	gapped     map[string]bool // topics without an event since a gap that outdated no value
}

type repairStage int

const (
	repaired   repairStage = iota
	deciding               // the loss has no gap yet
	unmarked               // its gap has outdated no value, and the differences are not committed
	marked                 // viewers see the loss until a response is committed
	rechecking             // one is committed, and another is due
)

// A topicSet has some topics of a feed, or all.
type topicSet struct {
	isAll bool
	names map[string]bool
}

// add takes "" for all.
func (s *topicSet) add(topic string) {
	switch {
	case topic == "" || len(s.names) == maxNamed:
		*s = topicSet{isAll: true}
	case s.names == nil:
		s.names = map[string]bool{topic: true}
	default:
		s.names[topic] = true
	}
}

func (s *topicSet) has(topic string) bool { return s.isAll || s.names[topic] }

func (s *Source) newRepair() *repair {
	if s.SnapshotURL == "" {
		return nil
	}
	return &repair{gapped: map[string]bool{}}
}

func (r *repair) isPending() bool { return r != nil && r.stage != repaired }

// holdsPlace reports whether the pull must not save its place.
func (r *repair) holdsPlace() bool { return r != nil && r.stage == unmarked }

// noteLoss asks for a response that is newer than a time. topic is "" for all.
func (r *repair) noteLoss(topic string, at time.Time) {
	r.lost.add(topic)
	r.streamed.forget(topic)
	r.lostAt = later(r.lostAt, at)
	r.committed = 0
	if r.response != nil && r.response.madeAt.Before(r.lostAt) {
		r.response = nil
	}
	r.requests.want(r.lostAt)
}

// noteGap is called for each ordinary gap. One that a response causes itself, another would cause again.
func (r *repair) noteGap(topic string, at time.Time) {
	if r == nil || r.isApplying {
		return
	}
	r.noteLoss(topic, at)
	isOnlyTopic := len(r.lost.names) == 1 && !r.lost.isAll
	if r.stage != unmarked || topic == "" || isOnlyTopic {
		r.stage = marked
	}
}

// noteTold is called when a topic has got a gap that is not an ordinary one.
func (r *repair) noteTold(topic string) {
	if len(r.gapped) == maxNamed {
		clear(r.gapped) // at worst, a topic gets a second gap
	}
	r.gapped[topic] = true
}

// noteStreamed is called with each event of the stream that is committed or withheld.
func (r *repair) noteStreamed(topic string, e *sse.Event, isWithheld bool) {
	if r == nil || r.isApplying || r.isResending {
		return
	}
	r.last.noteStreamed(topic, e)
	if !r.isPending() || !r.lost.has(topic) {
		return
	}
	if r.streamed.count >= maxOwnKeys { // a response that is newer than all of them will do
		r.streamed.forget("")
		r.noteLoss(topic, time.Now())
	}
	fate := keySet
	if isWithheld {
		fate = keyWithheld
	} else if e.Remove {
		fate = keyRemoved
	}
	t := r.streamed.of(topic)
	r.streamed.count -= len(t.keys)
	t.keys[hashKey(e.Key)] = fate
	r.streamed.count += len(t.keys)
}

// yieldToResponse lets a response replace what is committed until done is called. A repeat may be older than the loss.
func (r *repair) yieldToResponse() (done func()) {
	if r == nil {
		return func() {}
	}
	was := r.isResending
	r.isResending = true
	return func() { r.isResending = was }
}

// streamedKeys has the keys that the stream has set or removed since a loss, hashed.
type streamedKeys struct {
	topics map[string]*streamedTopic
	count  int
}

type streamedTopic struct {
	keys       map[uint64]keyFate
	isRestated bool // the stream has had a snapshot, which says that there are no other keys
}

// A keyFate is what the stream has last done to a key.
type keyFate uint8

const (
	keySet keyFate = iota + 1
	keyRemoved
	keyWithheld
)

// forget takes "" for all topics.
func (s *streamedKeys) forget(topic string) {
	if topic == "" {
		*s = streamedKeys{}
	} else if t := s.topics[topic]; t != nil {
		s.count -= len(t.keys)
		delete(s.topics, topic)
	}
}

func (s *streamedKeys) of(topic string) *streamedTopic {
	if s.topics == nil {
		s.topics = map[string]*streamedTopic{}
	}
	if s.topics[topic] == nil {
		s.topics[topic] = &streamedTopic{keys: map[uint64]keyFate{}}
	}
	return s.topics[topic]
}
