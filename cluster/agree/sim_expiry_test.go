package agree

import (
	"bytes"
	"slices"
	"time"
)

// expired checks an expiry when it is first shown: it follows its value, which is old enough.
func (c *checker) expired(n *node, topic string, e Entry) {
	if len(e.Former) > 0 {
		return // it was checked on its own branch
	}
	c.notices["expiry"]++
	if age := time.Duration(e.Commit-e.Original.Commit) * time.Millisecond; c.w.plan.keyTTL == 0 || age < c.w.plan.keyTTL {
		c.fail("%q of %s expired at %v after %v, and key_ttl is %v", e.Body, topic, e.Position, age, c.w.plan.keyTTL)
	}
	key, _ := parseValue(e.Body)
	for l, seq := n.r.topics[topic].log, e.Seq-1; seq > 0; seq-- {
		before, shown := c.entries[topic][l.position(seq)]
		if !shown {
			return
		}
		if other, value := parseValue(before.Body); other == key {
			if !bytes.HasSuffix(e.Body, []byte("\n"+value)) {
				c.fail("%q of %s expired at %v, and the key's last event was %q", e.Body, topic, e.Position, before.Body)
			}
			return
		}
	}
}

// outcomes returns what a key may be in the end if a write is its latest. Only the expiry of that very
// write can remove it, and does unless it was lost, or another commit of the write is younger. Of two
// commits with the same millisecond and sequence, that of the higher epoch counts as the younger.
func (c *checker) outcomes(topic, name string, w write) []string {
	expiries := c.expiries[topic][name]
	kept := slices.ContainsFunc(expiries, func(expiry string) bool {
		_, shown := c.first[topic][expiry]
		outranked := w.twice && c.event[topic][expiry].Original.At.Epoch < w.epoch
		return shown && c.timesLost[topic][expiry] == 0 && !outranked
	})
	switch {
	case len(expiries) == 0:
		return []string{w.value}
	case kept && w.first == w.last:
		return []string{""}
	}
	return []string{w.value, ""}
}
