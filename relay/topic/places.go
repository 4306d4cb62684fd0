package topic

import (
	"strconv"
	"strings"

	"freshet/ringbuf"
)

// The id of an event on a stream of several topics is
//
//	1.3f-2a,3f-7,3f-1~end
//
// It has the number of the event's topic in the request, and the places in all topics. Each place is the id on a stream of that topic alone,
// if origins set no ids. The place is empty if the topic ended before the client saw any of its events.
// A limitMark can follow the last place.

// maxPlaces is the largest such id, in bytes. 32 places fit, unless some are of clients that are catching up.
const maxPlaces = 1024

// appendPlaces appends the id of a block of the i-th topic.
func (m *merge) appendPlaces(dst []byte, i int) []byte {
	if len(m.readers) == 1 {
		return m.appendMarked(dst, m.readers[0].last)
	}
	before := len(dst)
	for _, shorten := range [...]bool{false, true} {
		dst = strconv.AppendInt(dst[:before], int64(i), 10)
		for j := range m.readers {
			dst = append(dst, ".,"[min(j, 1)])
			if id := m.readers[j].last; shorten { // a client that comes back may get events of a partition twice
				dst = append(dst, withoutLost(string(id))...)
			} else {
				dst = append(dst, id...)
			}
		}
		dst = m.mark.appendTo(dst)
		if len(dst)-before <= maxPlaces {
			break
		}
	}
	return dst
}

// appendMarked appends the id of a block on a stream of one topic.
func (m *merge) appendMarked(dst, id []byte) []byte {
	if len(id) == 0 {
		return dst
	}
	dst = append(dst, id...)
	return m.mark.appendTo(dst)
}

// withoutLost removes the position on a lost branch from the id of a place.
func withoutLost(id string) string {
	if id == "" {
		return ""
	}
	from := After(id)
	if place, err := ringbuf.ParsePlace(from.After); err == nil {
		from.After = place.At.String()
	}
	if from.After != firstPlace { // the position says enough while the log has it
		from.digest = 0
	}
	return from.id()
}

// parsePlaces returns the places of such an id; false = it is another id.
func parsePlaces(id string) ([]Start, bool) {
	number, rest, found := strings.Cut(id, ".")
	n, err := strconv.ParseUint(number, 10, 8)
	if !found || err != nil || strconv.FormatUint(n, 10) != number || len(id) > maxPlaces {
		return nil, false
	}
	rest, mark := cutLimitMark(rest)
	places := strings.Split(rest, ",")
	if int(n) >= len(places) {
		return nil, false
	}
	all := make([]Start, len(places))
	for i, place := range places {
		if place == "" {
			continue
		}
		all[i] = afterUnmarked(place)
		if mark.isSet() {
			all[i].former = formerLimits{mark, len(places)}
		}
		if _, err := ringbuf.ParsePlace(all[i].After); err != nil {
			return nil, false
		}
	}
	return all, true
}

// AfterAll returns where a client that comes back with the id continues in each of so many topics. A topic without a
// place has a zero Start: it is new in the request, or the client has not seen any of its events.
//
// The id of a stream of one topic counts for the first topic, since the client may have added other topics after it.
func AfterAll(id string, topics int) []Start {
	all := make([]Start, topics)
	if places, ok := parsePlaces(id); ok {
		copy(all, places)
	} else if id != "" {
		all[0] = After(id)
	}
	return all
}
