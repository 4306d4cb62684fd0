package topic

import (
	"time"

	"golang.org/x/time/rate"
)

// newSilenceWarnings bounds the lines of logSilence: one dead publisher can have any number of topics.
func newSilenceWarnings() *rate.Limiter { return rate.NewLimiter(rate.Every(10*time.Second), 10) }

// takeUnloggedSilence returns the outage of a silence once, and otherwise nil. It leaves out one that a
// report explains, such as that of a feed. The caller holds mu.
func (a *audience) takeUnloggedSilence() *sourceStatus {
	s := a.silence.Load()
	if s == nil || a.present == 0 {
		return nil
	}
	wasLogged := s.isLogged
	s.isLogged = s.current().isDown() && !a.source.Load().isDown()
	if wasLogged || !s.isLogged {
		return nil
	}
	return s.current()
}

func (t *topic) logSilence(lastEvent time.Time) {
	if t.set.silenceWarnings.Allow() {
		t.set.config.Log.Warn("topic went quiet, and its viewers were told that the source is down",
			"topic", t.name, "event_timeout", t.eventTimeout(), "last_event", lastEvent)
	}
}
