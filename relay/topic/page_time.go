package topic

import "time"

// timeLayout is RFC 3339 with milliseconds.
const timeLayout = "2006-01-02T15:04:05.000Z07:00"

// appendTime adds the member "time" to the JSON object at the end of dst. An event of an archive was
// never committed, and gets none.
func appendTime(dst []byte, commit time.Time) []byte {
	if commit.IsZero() {
		return dst
	}
	dst = append(dst[:len(dst)-len("}")], `,"time":"`...)
	dst = commit.UTC().AppendFormat(dst, timeLayout)
	return append(dst, `"}`...)
}

// isTruncated reports whether a page starts at a time after which one of its topics may have had
// events that are evicted. Call it after reading, so that it covers evictions meanwhile.
func (sub *Subscription) isTruncated() bool {
	for _, p := range sub.parts {
		if p.Pending != nil && p.From.From == FromSince && p.Pending.topic.beginsAfter(p.From.Since) {
			return true
		}
	}
	return false
}

// beginsAfter reports whether the log has evicted events, and retains none from a time or earlier.
func (t *topic) beginsAfter(start time.Time) bool {
	ring := t.ring()
	oldest := t.oldest(ring)
	if oldest.Seq() == 0 {
		return false
	}
	begins := time.Now() // if all events are evicted
	for ring.Lag(oldest) > 0 {
		e, lost, ok := ring.Step(&oldest)
		if ok {
			begins = e.Commit
		}
		if ok || lost == 0 {
			break
		}
	}
	return begins.UnixMilli() > start.UnixMilli()
}
