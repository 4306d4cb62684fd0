package origin

import (
	"net/http"
	"strconv"
	"testing"
	"time"

	"freshet/origin/internal/health"
	"freshet/origin/sse"
)

func TestSourceHonoursRetry(t *testing.T) {
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		var most time.Duration
		o.WantRequest("").Open().Send("retry: 20000\n").Event("1", "a").Cut()
		for range 200 {
			began := time.Now()
			c := o.WantRequest("1").Open()
			most = max(most, time.Since(began))
			time.Sleep(health.LastingTime) // resets the backoff
			c.Event("1", "a").Cut()
		}
		if most < 15*time.Second || most > 20*time.Second {
			t.Errorf("waited at most %v", most)
		}
		o.WantRequest("1").Open().Send("retry: 0\n").Cut()
		began := time.Now()
		for range 100 {
			c := o.WantRequest("1").Open().Event("1", "a")
			time.Sleep(health.SettleTime)
			c.Cut()
		}
		if d := time.Since(began) - 100*health.SettleTime; d < time.Second {
			t.Errorf("100 attempts in %v: an origin cannot ask for a tight loop", d)
		}
		l.Want(t, "t 1 a")
	})
}

// The origin's retry counts, too, if the events that came with it cannot be committed.
func TestSourceHonoursRetryWhenSinkFails(t *testing.T) {
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		l.fail = func(string, sse.Event) error { return statusError(503) }
		o.WantRequest("").Open().Send("retry: 1000\nid: 1\ndata: a\n\n")
		began := time.Now()
		o.WantRequest("")
		if d := time.Since(began); d > time.Second {
			t.Errorf("came again after %v", d)
		}
	}, func(s *Source) { s.Retry, s.MaxRetry = 24*time.Hour, 24*time.Hour })
}

func TestSourceRetryAfter(t *testing.T) {
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		began := time.Now()
		for _, retry := range []struct {
			after string
			until time.Duration
		}{
			{"25", 25 * time.Second},
			{began.Add(50 * time.Second).UTC().Format(http.TimeFormat), 50 * time.Second},
			{"40.5", 90500 * time.Millisecond},
			{"99999999999999999999", 90500*time.Millisecond + time.Hour},
		} {
			o.WantRequest("").answer <- &http.Response{StatusCode: 503, Header: http.Header{"Retry-After": {retry.after}}, Body: http.NoBody}
			time.Sleep(retry.until - time.Since(began) - 1)
			if len(o.requests) > 0 {
				t.Errorf("came again before %v had passed", retry.until)
			}
		}
		o.WantRequest("")
	})
}

func TestClosedTopicKeepsNoBackoffAfterItHasWorked(t *testing.T) {
	followStory(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		s.Log = l
		lastID := ""
		for n := 1; n <= 20; n++ {
			f := follow(t, s, "a", "")
			o.WantRequest(lastID).Status(http.StatusServiceUnavailable)
			failed := time.Now()
			stream := o.WantRequest(lastID)
			if waited := time.Since(failed); waited > s.Retry {
				t.Errorf("visit %d waited %v after one failure, want at most %v", n, waited, s.Retry)
			}
			lastID = strconv.Itoa(n)
			stream.Open().Event(lastID, "x")
			time.Sleep(30 * time.Second)
			f.Leave()
		}
	})
}
