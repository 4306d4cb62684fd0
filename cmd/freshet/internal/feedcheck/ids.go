package feedcheck

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"freshet/origin"
)

// isRefused reports whether a feed would take the first response for a refusal of its id.
func (r *record) isRefused() bool {
	isRefusal, _ := r.reaction.Refusal()
	return isRefusal
}

// endedAtOnce reports whether the first response was empty, and too short for a long poll without news.
func (r *record) endedAtOnce() bool { return r.reaction.IsEmpty && r.reaction.Took < heldAfter }

func (r *record) resumedElsewhere() bool {
	_, isElsewhere := r.reaction.Confirmation()
	return isElsewhere
}

// hasObjected reports whether the origin has responded to an id in a way that gives viewers a gap.
func (r *record) hasObjected() bool {
	return r.reaction.sentGap || r.resumedElsewhere() || r.isRefused()
}

// A madeUp is a probe that has resumed after an id that the origin has not sent.
type madeUp struct {
	*record
	id    string
	isOld bool // it looks expired. Otherwise it looks like one from before the ids started again
}

// probeUnknownIDs tries an id beyond the newest, and an old one. In between, it asks for what the origin has
// sent to others during the first.
func (e *examination) probeUnknownIDs(ctx context.Context) {
	ids := e.watch.ids()
	if len(ids) == 0 {
		return
	}
	newest := ids[len(ids)-1]
	oldID, futureID := makeUpIDs(newest)
	old, future := madeUp{id: oldID, isOld: true}, madeUp{id: futureID}

	began, wait := time.Now(), unknownWait
	if _, mayCount := origin.StepsUntilCounting(ids); mayCount && e.replays() && !e.isBuffered() { // see judgeWaiting
		wait = min(max(e.telltaleSilence(), unknownWait), maxFutureWait)
	}
	future.record = e.probe(ctx, e.url, future.id, wait+e.latency(), func(r *record) bool {
		return r.hasObjected() || time.Since(began) >= unknownWait && !future.isSilent(r)
	})
	if e.replays() || !e.isLongPoll() { // otherwise no finding needs it
		e.meanwhile = e.probe(ctx, e.url, newest, heldAfter+e.latency(), func(r *record) bool {
			return r.hasObjected() || e.hasNews(r)
		})
	}
	old.record = e.probe(ctx, e.url, old.id, unknownWait+e.latency(), (*record).hasObjected)

	for _, m := range []madeUp{old, future} {
		isKnown := slices.Contains(ids, m.id) || m.isOld && slices.Contains(m.ids(), m.id)
		if !isKnown {
			e.unknown = append(e.unknown, m)
		}
	}
}

// isSilent reports whether a probe has brought no id of the origin's. Heartbeats and greetings have none.
func (m madeUp) isSilent(r *record) bool {
	return !slices.ContainsFunc(r.entries, func(e entry) bool { return e.ID != "" && e.ID != m.id })
}

// telltaleSilence returns a time without ids that would be unlike the watch.
func (e *examination) telltaleSilence() time.Duration {
	const margin = 2
	var last, longest time.Duration
	for _, got := range e.watch.entries {
		if got.ID != "" {
			longest, last = max(longest, got.delay-last), got.delay
		}
	}
	return margin * max(longest, e.watch.lasted-e.watch.latency-last)
}

// hasNews reports whether a probe has ids that are newer than the watch.
func (e *examination) hasNews(r *record) bool {
	const enough = 2 // one may have come just before or after the time in question
	ids, watched := r.ids(), e.watch.ids()
	return len(ids)-1-slices.Index(ids, watched[len(watched)-1]) >= enough
}

var numberLike = regexp.MustCompile(`[[:alnum:]]*[0-9][[:alnum:]]*`)

// makeUpIDs returns two ids in the form of a real one, since an origin may refuse a malformed id and yet
// accept an expired one. They differ from it in its longest part with a digit.
func makeUpIDs(id string) (old, future string) {
	start, end := 0, 0
	for _, match := range numberLike.FindAllStringIndex(id, -1) {
		if match[1]-match[0] > end-start {
			start, end = match[0], match[1]
		}
	}
	part := id[start:end]
	prefix := strings.TrimRight(part, "0123456789") // as in ev42
	const timestampDigits = 10
	switch {
	case part == "":
		return "0" + id, "9" + id
	case prefix == "" && len(part) >= timestampDigits:
		old, future = "1"+strings.Repeat("0", len(part)-1), "8"+strings.Repeat("9", len(part)-1)
		if old == part || future == part {
			old, future = "1", part+"0"
		}
	case !strings.ContainsAny(prefix, "0123456789"):
		number := part[len(prefix):]
		old, future = prefix+"1", prefix+"9"+strings.Repeat("0", max(8-len(number), 0))+number
	default: // hexadecimal, or another base
		half := (len(part) + 1) / 2
		old, future = strings.Repeat("0", half)+part[half:], "7"+strings.Repeat("9", half-1)+part[half:]
	}
	return id[:start] + old + id[end:], id[:start] + future + id[end:]
}
