package agree

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"freshet/ringbuf"
)

// subject returns the lines of an event that name its key: none, or one of five, which it may
// remove. Each key is used for a few seconds only, so that later events do not repair a wrong merge.
func subject(count int, now time.Duration) []byte {
	key := count % 7
	if key > 4 {
		return nil
	}
	lines := fmt.Appendf(nil, "key: %d/%d\n", key, now/(time.Duration(key+1)*time.Second))
	if count%4 == 0 {
		lines = append(lines, "remove: true\n"...)
	}
	return lines
}

// values is what a page holds: the name of each key's event.
type values map[string]string

// parseValue returns an event's key, and its name unless it is a removal.
func parseValue(body []byte) (key, value string) {
	lines := strings.Split(string(body), "\n")
	if len(lines) > 1 && lines[1] != "remove: true" {
		value = lines[len(lines)-1]
	}
	if key, keyed := strings.CutPrefix(lines[0], "key: "); keyed {
		return key, value
	}
	return "", ""
}

func (v values) apply(body []byte) {
	if key, value := parseValue(body); value != "" {
		v[key] = value
	} else {
		delete(v, key)
	}
}

// stateAt returns what a client has after the state at a sequence, and whether it is partial.
func stateAt(l *Log, seq uint64) (v values, partial bool) {
	if v = (values{}); l.ring == nil {
		return v, false
	}
	events, _ := l.ring.State(new(ringbuf.StateCursor), ringbuf.CursorAfter(seq), math.MaxInt)
	for _, e := range events {
		v.apply(e.Body)
	}
	return v, l.ring.Partial()
}

// A write is a keyed event and when owners appended it: more than once if both sides of a partition
// got it. Times are milliseconds, with the sequence as the lower digits.
type write struct {
	key, value  string
	first, last int64
	epoch       uint64 // the highest in which it was appended
	twice       bool   // it was appended in another epoch, too
}

// noteWrites notes the events that an owner has appended for a publisher or a feed.
func (c *checker) noteWrites(topic string, entries []Entry) {
	for _, e := range entries {
		if e.isExpiry() {
			value := string(e.Body[bytes.LastIndexByte(e.Body, '\n')+1:])
			sub(c.expiries, topic)[value] = append(c.expiries[topic][value], eventName(e))
		}
		if e.Merged || e.Feed == valueOnly || e.Body[0] != 'k' {
			continue
		}
		at := (e.Commit-epochStart.UnixMilli())<<20 + int64(e.Seq)
		w, known := sub(c.writes, topic)[eventName(e)]
		if !known {
			w.key, w.value = parseValue(e.Body)
			w.first = at
		}
		w.twice = w.twice || known && e.Epoch != w.epoch
		w.epoch = max(w.epoch, e.Epoch)
		w.first, w.last = min(w.first, at), max(w.last, at)
		c.writes[topic][eventName(e)] = w
	}
}

// finalValues checks guarantee 7 against a plain map in which the latest write of each key wins. A
// write need not win if nobody saw it or all its copies were killed.
func (c *checker) finalValues(topic string, l *Log) {
	c.rankWritesByVersion(topic)
	latest := map[string]int64{}
	for name, w := range c.writes[topic] {
		if _, shown := c.first[topic][name]; shown && c.timesLost[topic][name] == 0 {
			latest[w.key] = max(latest[w.key], w.first)
		}
	}
	// A write that both sides got can stand after the latest one on one branch. Then log order puts
	// whatever follows it on the other branch later, too.
	from := maps.Clone(latest)
	for _, w := range c.writes[topic] {
		if w.last >= latest[w.key] {
			from[w.key] = min(from[w.key], w.first)
		}
	}
	right, killed := map[string][]string{}, map[string]bool{}
	for name, w := range c.writes[topic] {
		if w.last >= from[w.key] {
			right[w.key] = append(right[w.key], c.outcomes(topic, name, w)...)
		}
		for _, expiry := range c.expiries[topic][name] {
			killed[w.key] = killed[w.key] || c.timesLost[topic][expiry] > 0
		}
		killed[w.key] = killed[w.key] || c.timesLost[topic][name] > 0
	}
	state, partial := stateAt(l, l.visible)
	if partial && !c.w.plan.fewKeys {
		c.fail("the state of %s is partial, and no limit was reached", topic)
	}
	if partial {
		c.notices["partial"]++
		return
	}
	keys := slices.Sorted(maps.Keys(latest))
	for _, key := range keys {
		if !slices.Contains(right[key], state[key]) {
			c.fail("key %s of %s is %q at the end, and should be one of %q", key, topic, state[key], right[key])
		}
	}
	for _, s := range c.w.subs {
		for _, key := range keys {
			if s.topic != topic || s.partial || s.values[key] == state[key] {
				continue
			}
			if killed[key] || slices.ContainsFunc(s.skipped, func(e Entry) bool { k, _ := parseValue(e.Body); return k == key }) {
				c.notices["value of a viewer excused"]++
				continue
			}
			c.fail("%s has %q for key %s of %s at the end, and the state has %q", s.name, s.values[key], key, topic, state[key])
		}
	}
}
