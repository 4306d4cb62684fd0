package origin

import (
	"fmt"
	"net/http"
	"testing"

	"freshet/origin/internal/continuity"
	"freshet/origin/sse"
)

// A Sink that is busy has not refused the event. The feed asks the origin for it again, and there is no gap.
func TestBusySinkLosesNoEvent(t *testing.T) {
	for _, status := range []int{http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			story(t, func(t *testing.T, o *puppetOrigin, l *ledger, _ *Source) {
				isBusy := true
				l.fail = func(_ string, e sse.Event) error {
					if e.ID == "2" && isBusy {
						isBusy = false
						return statusError(status)
					}
					return nil
				}
				o.WantRequest("").Open().Event("1", "x").Event("2", "y")
				l.Want(t, "t 1 x")
				o.WantRequest("1").Open().Event("2", "y")
				l.Want(t, "t 2 y")
			})
		})
	}
}

// An origin gives one id to the updates of several keys, and the connection breaks between them.
func TestEventOfAnotherKeyIsNoRepeat(t *testing.T) {
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, _ *Source) {
		const home, away = "id: 7\nkey: home\ndata: 0\n\n", "id: 7\nkey: away\ndata: 0\n\n"
		o.WantRequest("").Open().Send(home).Cut()
		l.Want(t, "t 7 0")
		o.WantRequest("7").Open().Send(away)
		l.Want(t, "t 7 0")
	})
}

// A whole value that follows a doubtful one in the same batch needs no gap.
func TestLaterValueEndsADoubt(t *testing.T) {
	p := committer{conn: new(connState), position: &position{continuity: new(continuity.Machine)}}
	for _, key := range []string{"a", "b"} {
		p.add("t", sse.Event{Key: key, Data: []byte("part")})
		p.batch.doubt("t", key)
	}
	p.add("t", sse.Event{Key: "a", Data: []byte("whole")})
	if doubts := p.batch.groups[0].doubts; doubts["a"] || !doubts["b"] {
		t.Errorf("the doubtful keys are %v, want only b", doubts)
	}
}
