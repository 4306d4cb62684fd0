package agree

import (
	"cmp"
	"math"
	"strings"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// Retain sets the rules by topic and the memory of all topics in bytes; 0 = no limit. Both apply
// at once, also to existing topics. From the first call on the relay evicts by age and memory on
// its own, and needs no Trim.
func (r *Relay) Retain(now time.Time, rules *ringbuf.Rules, memory int) {
	r.set(now)
	r.cfg.Rules, r.memory.limit = rules, cmp.Or(memory, math.MaxInt)
	for _, t := range r.sorted() {
		old := t.rule
		t.rule = r.ruleFor(t.name)
		t.log.setLimits(&t.rule.Limits)
		t.target().setLimits(&t.rule.Limits)
		if *old == *t.rule && t.held != nil {
			continue
		}
		if t.held != nil {
			t.held.ring, t.held.expires = nil, 0
		}
		if t.own != nil && t.own.derived != nil {
			t.own.derived.due = 0
		}
		t.mark(r)
		r.in(t, 0) // it may be due to be forgotten
	}
	r.flush()
}

// isInternal reports whether a log is the cluster's own. Rules and the memory limit do not apply.
func isInternal(name string) bool { return strings.Contains(name, ":") }

func (r *Relay) ruleFor(name string) *ringbuf.Rule {
	if strings.HasPrefix(name, CursorLog) {
		return &cursorRule
	}
	if r.cfg.Rules == nil || isInternal(name) {
		return &r.fixedRule
	}
	return r.cfg.Rules.For(sse.TopicOfLog(name))
}

// idleFor returns how long an unused topic is kept. A cursor log is kept as long as its source can
// be, or a view would read the source again.
func (r *Relay) idleFor(t *topic) time.Duration {
	source, isCursor := strings.CutPrefix(t.name, CursorLog)
	if !isCursor {
		return r.idleUnder(t.rule)
	}
	rule := r.ruleFor(source)
	return max(r.idleUnder(rule), r.endedFor(source, rule))
}

// idleUnder returns how long a rule keeps an unused topic. One that extends the age of events
// extends this too, or a quiet topic would take them with it. So does the lifetime of keys.
func (r *Relay) idleUnder(rule *ringbuf.Rule) time.Duration {
	if rules := r.cfg.Rules; rules != nil && rule.Age > rules.Default.Age {
		return max(r.cfg.Forget, rule.Age, rule.KeyTTL)
	}
	return max(r.cfg.Forget, rule.KeyTTL)
}

func (l *Log) setLimits(limits *Limits) {
	changed := *l.limits != *limits
	if l.limits = limits; changed && l.ring != nil {
		l.ring.SetLimits(*limits)
		l.base = l.ring.Oldest().Seq()
	}
}
