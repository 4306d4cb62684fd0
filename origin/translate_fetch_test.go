package origin

import (
	"net/http"
	"testing"
	"testing/synctest"
)

// A message's fetch fails, and so does the commit of the gap that its id shows. The next connection must
// neither inherit the failure nor skip the message, whose loss was not reported.
func TestFailedFetchEndsWithItsMessage(t *testing.T) {
	const fetching = "id: 200\nkey: SLOW\ndata: b\n\n"
	for name, replays := range map[string]bool{"another message": false, "the same message": true} {
		t.Run(name, func(t *testing.T) {
			story(t, func(t *testing.T, o *puppetOrigin, l *ledger, _ *Source) {
				o.WantRequest("").Open().Count(1, 100).Cut() // the ids count, so a jump is a loss
				synctest.Wait()
				l.lines = nil

				o.WantRequest("100").Open().Send(fetching)
				o.WantRequest("").Status(http.StatusInternalServerError)
				l.Want(t)

				r := o.WantRequest("100").Open()
				if replays {
					r.Send(fetching)
					o.WantRequest("").Open().Send("{}").End()
				} else {
					r.Event("200", "b")
				}
				l.Want(t, "t GAP", "t  200#0 b")
				r.Event("201", "c")
				l.Want(t, "t  201#0 c")
			}, func(s *Source) {
				s.Transform, s.Store = new(fetchingKeys), new(keyStage)
				s.Sink.(*ledger).fail = failFirstGap()
			})
		})
	}
}
