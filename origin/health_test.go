package origin

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/internal/health"
	"freshet/origin/sse"
)

func TestFailingCommitsAreNotHealthy(t *testing.T) {
	var ups atomic.Int32
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		l.fail = func(_ string, e sse.Event) error {
			if e.ID == "1" {
				return statusError(503)
			}
			return nil
		}
		o.WantRequest("").Open().Event("1", "x")
		for want, id := range []string{"1", "2"} {
			stream := o.WantRequest("").Open()
			time.Sleep(2 * health.SettleTime)
			stream.Send(": heartbeat\n\n").Event(id, "x")
			synctest.Wait()
			if got := int(ups.Load()); got != want {
				t.Errorf("after event %s: reported up %d times, want %d", id, got, want)
			}
		}
		l.Want(t, "t GAP", "t GAP", "t 2 x") // no event was committed, so both reconnects lack an id
	}, func(s *Source) {
		s.Health = func(_ string, err error) {
			if err == nil {
				ups.Add(1)
			}
		}
	})
}

// A slow commit is not the origin's silence.
func TestEventTimeoutRestsDuringACommit(t *testing.T) {
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		l.fail = func(string, sse.Event) error { time.Sleep(time.Minute); return nil }
		o.WantRequest("").Open().Event("1", "a")
		o.WantNone(time.Minute + 9*time.Second)
		o.WantRequest("1")
	}, func(s *Source) { s.EventTimeout, s.IdleTimeout = 10*time.Second, time.Hour })
}

// A server's Retry-After does not keep the feed from its other URLs.
func TestRetryAfterIsForOneServer(t *testing.T) {
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		began := time.Now()
		o.WantRequest("").answer <- &http.Response{StatusCode: 429, Header: http.Header{"Retry-After": {"600"}}, Body: http.NoBody}
		r := o.WantRequest("")
		for ; r.request.Host == "b"; r = o.WantRequest("") {
			r.Refuse()
		}
		if waited := time.Since(began); waited < 10*time.Minute || waited > 11*time.Minute || len(s.Throttle.Waits()) > 0 {
			t.Errorf("back at the first server after %v", waited)
		}
	}, func(s *Source) { s.URLs = []string{"http://a/", "http://b/"} })
}
