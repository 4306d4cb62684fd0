package origin

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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
			time.Sleep(2 * settleTime)
			stream.Send(": heartbeat\n\n").Event(id, "x")
			synctest.Wait()
			if got := int(ups.Load()); got != want {
				t.Errorf("after event %s: reported up %d times, want %d", id, got, want)
			}
		}
		l.Want(t, s.Topic+" 2 x")
	}, func(s *Source) {
		s.Health = func(_ string, err error) {
			if err == nil {
				ups.Add(1)
			}
		}
	})
}
