package origin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"hash/maphash"
	"maps"
	"math/big"
	"slices"
	"time"

	"freshet/origin/sse"
)

var errSameResponse = errors.New("the response is the last one again, although the stream has changed its keys: is it cached?")

// inFlightTime is how long after a response the stream may still bring changes that the response has.
const inFlightTime = 3 * time.Second

// A lastResponse recognizes a cache that sends no Age: it repeats a response that the stream has outdated since.
// The zero value says that there was none.
type lastResponse struct {
	digest  uint64
	arrived time.Time
	values  map[uint64]uint64 // digests of data, by those of topic and key

	// streamed has the stream's newest data for those of values where its bytes differ; nil = it has removed
	// the key. It is parsed only when a response repeats, so that an event costs just a copy.
	streamed map[uint64][]byte
}

var responseSeed = maphash.MakeSeed()

func digestOfKey(topic, key string) uint64 {
	return maphash.Comparable(responseSeed, [2]string{topic, key})
}

// check takes a response that has not failed otherwise. topic is the pull's only one, if it has one.
func (l *lastResponse) check(r *response, topic string) error {
	if l.values != nil && r.digest == l.digest {
		if l.isOutdated(r, topic) {
			return errSameResponse
		}
		return nil
	}
	*l = lastResponse{digest: r.digest, arrived: r.arrived, values: map[uint64]uint64{}, streamed: map[uint64][]byte{}}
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
		delete(l.streamed, key)
	case time.Since(l.arrived) <= inFlightTime:
	case e.Remove:
		l.streamed[key] = nil
	default:
		l.streamed[key] = append(l.streamed[key][:0], e.Data...)
	}
}

// isOutdated takes the last response again, and reports whether the stream has changed one of its values.
func (l *lastResponse) isOutdated(r *response, topic string) bool {
	return slices.ContainsFunc(r.outputs, func(o Output) bool {
		data, differs := l.streamed[digestOfKey(cmp.Or(topic, o.Event.Topic), o.Event.Key)]
		return differs && o.Kind == OutputItem && !sameJSON(data, o.Event.Data)
	})
}

// sameJSON reports whether two texts spell one JSON value: they may differ in spaces, escapes, the order of
// members and the notation of numbers.
func sameJSON(a, b []byte) bool {
	decode := func(text []byte) (value any) {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		_ = decoder.Decode(&value) // it is valid
		return value
	}
	return json.Valid(a) && json.Valid(b) && sameDecoded(decode(a), decode(b))
}

func sameDecoded(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameDecoded)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameDecoded)
	case json.Number:
		b, ok := b.(json.Number)
		return ok && (a == b || sameNumber(a, b))
	}
	return a == b
}

// sameNumber is exact where a float64 is not, as for large ids. Longer numbers than maxDigits count as different.
func sameNumber(a, b json.Number) bool {
	const maxDigits, precision = 100, 512
	if max(len(a), len(b)) > maxDigits {
		return false
	}
	x, _, errX := big.ParseFloat(string(a), 10, precision, big.ToNearestEven)
	y, _, errY := big.ParseFloat(string(b), 10, precision, big.ToNearestEven)
	return errX == nil && errY == nil && x.Cmp(y) == 0
}
