package feeds

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/sse"
)

func TestValuesOfAnEarlierPullArePartial(t *testing.T) {
	play(t, "http://o/{topic}=*", func(s *stage) {
		wantPartial := func(l *listener, want bool) {
			s.t.Helper()
			synctest.Wait()
			l.Leave()
			for _, e := range l.events {
				if e.Type == sse.TypeState && strings.Contains(string(e.Data), `"partial":true`) == want {
					return
				}
			}
			s.t.Errorf("no state with partial=%v in %+v", want, l.events)
		}
		asked := s.Ask("t?from=state", "")
		s.origin.WantRequest("").Open().Send("key: a\ndata: a1\n\nkey: b\ndata: b1\n\n")
		wantPartial(<-asked, false)
		time.Sleep(time.Minute)

		asked = s.Ask("t?from=state", "")
		p := s.origin.WantRequest("").Open()
		wantPartial(<-asked, true)
		p.Send("key: a\ndata: a2\n\n")
		s.WantState("t", "partial", "b1", "a2")
		wantPartial(s.Listen("t?from=state&keys=a", ""), false)
		wantPartial(s.Listen("t?from=state&keys=b", ""), true)
		p.Send("key: b\ndata: b2\n\n")
		s.WantState("t", "a2", "b2")
	})
}
