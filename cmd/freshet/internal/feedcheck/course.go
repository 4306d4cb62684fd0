package feedcheck

import (
	"fmt"
	"slices"
	"time"

	"freshet/origin"
)

// A course is how the responses of a probe began and ended.
type course struct {
	// Of the first response.
	beganAtOnce bool // bytes came with the header
	firstEvents int  // that came with it

	lifetimes []time.Duration // of the streams that the origin has ended
	answers   int             // responses that ended with their first events, as those of a long poll do
}

// noteStart is called after each chunk of the first response, with the time since the header and the events so far.
func (c *course) noteStart(since time.Duration, events int) {
	if since <= atOnce {
		c.beganAtOnce, c.firstEvents = true, events
	}
}

// noteEnd is called when the origin has ended a response. firstEvent is zero if it had none.
func (c *course) noteEnd(openedAt, firstEvent time.Time) {
	switch lifetime := time.Since(openedAt); {
	case !firstEvent.IsZero() && time.Since(firstEvent) <= atOnce:
		c.answers++
	case lifetime >= openingTime:
		c.lifetimes = append(c.lifetimes, lifetime)
	}
}

// judgeLifetime has a finding only for a stream that has ended by itself.
func (e *examination) judgeLifetime() []Finding {
	c := &e.watch.course
	if len(c.lifetimes) <= c.answers {
		return nil
	}
	lifetime := slices.Max(c.lifetimes)
	fact := fmt.Sprintf("The stream ended by itself after %v.", round(lifetime))
	finding := func(v Verdict, consequence, advice string) []Finding {
		return []Finding{{"stream end", v, fact + " " + consequence, advice}}
	}
	const advice = "Turn off the timeout for responses in the origin's server and its proxies."
	switch {
	case e.lacksReplay():
		return finding(Warning, "The feed misses events at each reconnect.", advice)
	case lifetime < origin.LastingTime:
		return finding(Warning, "The feed may wait before each reconnect, so events are late.", advice)
	case e.replays():
		return finding(OK, "The feed reconnects, and the origin replays.", "")
	}
	return finding(Unknown, "Unless the origin replays, the feed misses events at each reconnect.", advice)
}

// judgeHeader has a finding only for an origin that sends the response's header with the first bytes of the
// body. A feed allows for that in a long poll, and with a buffer it is the lesser fault.
func (e *examination) judgeHeader() []Finding {
	if e.watch.responses == 0 || e.isLongPoll() || e.isBuffered() {
		return nil
	}
	wait := e.heldHeader()
	if wait == 0 {
		return nil
	}
	fact := fmt.Sprintf("The response header comes only with the first bytes: a request waited %v for it. "+
		"After a reconnect in a quiet time, the feed counts as down until the next event or heartbeat.", round(wait))
	return []Finding{{"header", Warning, fact, "Make the origin flush the header at once, or begin each response with a comment line."}}
}

// heldHeader returns the longest wait for a header that the origin has held back; 0 = it does not seem to.
func (e *examination) heldHeader() (longest time.Duration) {
	records := []*record{e.watch, e.meanwhile, e.fresh}
	if e.replay != nil {
		records = append(records, e.replay.record)
	}
	for _, m := range e.unknown {
		records = append(records, m.record)
	}
	records = slices.DeleteFunc(records, func(r *record) bool { return r == nil || r.err != nil || r.hasObjected() })
	fastest := e.watch.latency
	for _, r := range records {
		if r.responses > 0 && !r.course.beganAtOnce { // this header came by itself
			return 0
		}
		if r.responses > 0 {
			fastest = min(fastest, r.latency)
		}
	}
	// A busy origin holds it only briefly. But then one event comes with it, and not a replay or all values.
	const noticeable, byChance = 200 * time.Millisecond, 1
	briefHolds := 0
	for _, r := range records {
		wait := r.latency
		if r.responses == 0 {
			wait = r.lasted
		}
		longest = max(longest, wait)
		if r.course.firstEvents == 1 && wait-fastest >= noticeable {
			briefHolds++
		}
	}
	if longest < heldAfter && briefHolds <= byChance {
		return 0
	}
	return longest
}
