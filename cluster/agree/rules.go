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
		t.allowStateRequests()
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
	if !isCursor && t.keepsState() {
		return r.idleUnder(t.rule, r.cfg.ForgetKeys)
	}
	if !isCursor {
		return r.idleUnder(t.rule, r.cfg.Forget)
	}
	forget := r.cfg.Forget
	if r.mayKeepState(source) {
		forget = max(forget, r.cfg.ForgetKeys)
	}
	rule := r.ruleFor(source)
	return max(r.idleUnder(rule, forget), r.endedFor(source, rule))
}

// keepsState reports whether Config.ForgetKeys applies. A state that has lost all its keys counts,
// or it would come back empty and unmarked. A pulled topic does not: any subscriber can create one,
// and its origin has the values.
func (t *topic) keepsState() bool {
	ring := t.log.ring
	if ring == nil || isInternal(t.name) || t.pulled() {
		return false
	}
	return ring.Keys() > 0 || ring.HasSnapshot() || ring.Partial()
}

// mayKeepState is keepsState for a topic that only other relays may hold.
func (r *Relay) mayKeepState(name string) bool {
	if t := r.topics[name]; t != nil && !t.empty() {
		return t.keepsState()
	}
	return !r.cfg.Alone
}

// idleUnder returns how long a rule keeps an unused topic, at least forget. One that extends the age
// of events extends this too, or a quiet topic would take them with it. So does the lifetime of keys.
func (r *Relay) idleUnder(rule *ringbuf.Rule, forget time.Duration) time.Duration {
	if rules := r.cfg.Rules; rules != nil && rule.Age > rules.Default.Age {
		return max(forget, rule.Age, rule.KeyTTL)
	}
	return max(forget, rule.KeyTTL)
}

func (l *Log) setLimits(limits *Limits) {
	changed := *l.limits != *limits
	if l.limits = limits; changed && l.ring != nil {
		l.ring.SetLimits(*limits)
		l.base = l.ring.Oldest().Seq()
	}
}
