package access

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Reason is why a request was refused. It is a label, so it must not depend on clients.
type Reason string

const (
	noToken       Reason = "no_token"
	tooLong       Reason = "token_too_long"
	malformed     Reason = "token_malformed"
	algorithm     Reason = "token_algorithm"
	signature     Reason = "token_signature"
	unknownKey    Reason = "token_unknown_key"
	missingClaim  Reason = "token_claim_missing"
	expired       Reason = "token_expired"
	notYetValid   Reason = "token_not_yet_valid"
	wrongAudience Reason = "token_audience"
	wrongIssuer   Reason = "token_issuer"
	revoked       Reason = "token_revoked"
	wrongTopic    Reason = "token_topic"
	noKeys        Reason = "no_keys"

	askedUnknown   Reason = "application_login"
	askedForbidden Reason = "application_forbids"
	askedSilence   Reason = "application_silent"
	busy           Reason = "too_many_questions"
)

var reasons = []Reason{noToken, tooLong, malformed, algorithm, signature, unknownKey, missingClaim, expired, notYetValid,
	wrongAudience, wrongIssuer, revoked, wrongTopic, noKeys, askedUnknown, askedForbidden, askedSilence, busy}

type decision struct {
	action Action
	reason Reason
}

type metrics struct {
	known     map[decision]prometheus.Counter // cheaper than a lookup by labels
	decisions *prometheus.CounterVec
	fetches   *prometheus.CounterVec
}

func newMetrics(a *Authorizer) *metrics {
	register := promauto.With(a.host.Metrics)
	gauge := func(name, help string, value func() int) {
		register.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	m := &metrics{
		known: map[decision]prometheus.Counter{},
		decisions: register.NewCounterVec(prometheus.CounterOpts{
			Name: "freshet_relay_access_decisions_total", Help: "Requests to read or to publish, by what was decided: allowed, or why not.",
		}, []string{"action", "decision"}),
		fetches: register.NewCounterVec(prometheus.CounterOpts{
			Name: "freshet_relay_access_key_fetches_total", Help: "Times the keys of access.keys were fetched.",
		}, []string{"outcome"}),
	}
	for _, action := range []Action{Read, Publish, Watch} {
		for _, reason := range append([]Reason{""}, reasons...) {
			m.known[decision{action, reason}] = m.decision(action, reason) // at zero
		}
	}
	m.fetch(true)
	m.fetch(false)
	gauge("freshet_relay_logins_bytes", "Memory of logins and of the application's answers, bounded by limits.logins.", a.cache.bytes)
	gauge("freshet_relay_revocations", "Revoked tokens and subjects that are remembered.", a.revoked.len)
	gauge("freshet_relay_questions_waiting", "Questions to the application (access.ask) without an answer yet.", func() int {
		if asker := a.rules.Load().asker; asker != nil {
			return asker.openQuestions()
		}
		return 0
	})
	return m
}

func (m *metrics) decision(a Action, why Reason) prometheus.Counter {
	if counter := m.known[decision{a, why}]; counter != nil {
		return counter
	}
	return m.decisions.WithLabelValues(string(a), string(cmp.Or(why, "allowed")))
}

func (m *metrics) fetch(ok bool) prometheus.Counter {
	if ok {
		return m.fetches.WithLabelValues("fetched")
	}
	return m.fetches.WithLabelValues("failed")
}
