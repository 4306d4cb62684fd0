package origin

import (
	"cmp"
	"errors"
	"hash/maphash"
	"time"

	"freshet/origin/sse"
)

var errSameResponse = errors.New("the response is the last one again, although the stream has changed its keys: is it cached?")

// inFlightTime is how long after a response the stream may still bring changes that the response has.
const inFlightTime = 3 * time.Second

// A lastResponse recognizes a cache that sends no Age: it repeats a response that the stream has outdated since.
// The zero value says that there was none.
type lastResponse struct {
	digest   uint64
	arrived  time.Time
	values   map[uint64]uint64 // digests of data, by those of topic and key
	outdated map[uint64]bool   // those of values that the stream has changed
}

var responseSeed = maphash.MakeSeed()

func digestOfKey(topic, key string) uint64 {
	return maphash.Comparable(responseSeed, [2]string{topic, key})
}

// check takes a response that has not failed otherwise. topic is the pull's only one, if it has one.
func (l *lastResponse) check(r *response, topic string) error {
	if l.values != nil && r.digest == l.digest {
		if len(l.outdated) > 0 {
			return errSameResponse
		}
		return nil
	}
	*l = lastResponse{digest: r.digest, arrived: r.arrived, values: map[uint64]uint64{}, outdated: map[uint64]bool{}}
	for i := range r.outputs {
		if e := &r.outputs[i].Event; r.outputs[i].Kind == OutputItem && !e.Remove {
			l.values[digestOfKey(cmp.Or(topic, e.Topic), e.Key)] = maphash.Bytes(responseSeed, e.Data)
		}
	}
	return nil
}

// noteStreamed is called with each event of the stream.
func (l *lastResponse) noteStreamed(topic string, e *sse.Event) {
	key := digestOfKey(topic, e.Key)
	switch value, isListed := l.values[key]; {
	case !isListed:
	case !e.Remove && value == maphash.Bytes(responseSeed, e.Data):
		delete(l.outdated, key)
	case time.Since(l.arrived) > inFlightTime:
		l.outdated[key] = true
	}
}
