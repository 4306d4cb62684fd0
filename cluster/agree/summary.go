package agree

import (
	"slices"
	"strings"
	"time"
)

// A Summary describes a relay's copy of a topic.
type Summary struct {
	Log                 string
	Owned               bool // by this relay
	Events, Keys, Bytes int
	Rule                string    // the pattern of its rule; "" = the defaults
	LastEvent           time.Time // gaps and expiries do not count; zero: none is known
	Partial, Ended      bool
}

// Summaries returns, sorted by name, the first limit logs that have a prefix and sort behind after.
// It skips internal and erased logs, and those that have neither subscribers nor ever had an event.
// It visits every topic once.
func (r *Relay) Summaries(prefix, after string, limit int) []Summary {
	var names []string
	for name, t := range r.topics {
		if len(names) >= limit && (limit < 1 || name > names[limit-1]) {
			continue
		}
		if name <= after || !strings.HasPrefix(name, prefix) || isInternal(name) {
			continue
		}
		if t.log.ended.Erased() || t.log.visible == 0 && !t.open {
			continue
		}
		at, _ := slices.BinarySearch(names, name)
		names = slices.Insert(names[:min(len(names), limit-1)], at, name)
	}
	list := make([]Summary, len(names))
	for i, name := range names {
		list[i] = r.topics[name].summary()
	}
	return list
}

func (t *topic) summary() Summary {
	s := Summary{Log: t.name, Owned: t.role == owner, Rule: t.rule.Match, Ended: t.log.ended != 0}
	if ring := t.log.ring; ring != nil {
		s.Events, s.Keys, s.Bytes, s.Partial = ring.Len(), ring.Keys(), ring.Bytes(), ring.Partial() || ring.Outdated(nil)
		s.LastEvent = ring.LastEvent()
	}
	return s
}
