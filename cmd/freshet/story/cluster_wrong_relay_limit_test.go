package story

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/time/rate"
)

// pollsShareALimit has an origin that serves every third poll, from whichever relay. Its limit ends a
// second after it has refused one, so a probe could take the request.
func pollsShareALimit(refuse http.HandlerFunc, mostProbes int) func(*testing.T, *pickyOrigin) {
	return func(t *testing.T, o *pickyOrigin) {
		s := newStageFromR1(t, o.feeds(strings.Replace(o.settings("poll"), "poll: 1s", "poll: 10s", 1)))
		time.Sleep(15 * time.Second)
		began, limit := time.Now(), rate.NewLimiter(rate.Every(21*time.Second), 1)
		o.treat(func(w http.ResponseWriter, r *http.Request) {
			if limit.Allow() {
				_, _ = io.WriteString(w, countText(o.newest()))
			} else {
				refuse(w, r)
			}
		}, threeRelays...)
		time.Sleep(10 * time.Minute)
		if probes := len(o.visitsSince(began, "/poll", "r2", "r3")); probes > mostProbes {
			t.Errorf("%d probes in ten minutes, want at most %d", probes, mostProbes)
		}
		if polls := len(o.visitsSince(began, "/poll", "r1")); polls != 60 {
			t.Errorf("%d polls in ten minutes, want 60", polls)
		}
		s.wantNoMove()

		// A refusal of this relay alone still moves the feed in time.
		o.treat(nil, "r2", "r3")
		o.treat(answering(http.StatusForbidden), "r1")
		time.Sleep(recovery)
		s.wantSum("freshet_feed_takeovers_total", 1)
	}
}

// An outage has used up the probes. Long after it, a refusal has two again, and needs both.
func refusedLongAfterAnOutage(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	time.Sleep(15 * time.Second)
	o.treat(answering(http.StatusBadGateway), threeRelays...)
	time.Sleep(2 * time.Minute)
	o.treat(nil, threeRelays...)
	time.Sleep(11 * time.Minute)
	o.treat(answering(http.StatusBadGateway), "r1", feedOrder(ownedByR1("sse"), threeRelays)[1].Name)
	time.Sleep(recovery)
	s.wantSum("freshet_feed_takeovers_total", 1)
}
