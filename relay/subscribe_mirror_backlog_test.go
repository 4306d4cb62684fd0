package relay

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"freshet/relay/internal/replication"
	"freshet/relay/push"
)

// An inspectingEngine shows each body to a function, and then refuses it.
type inspectingEngine struct {
	push.Engine
	inspect func(push.Body)
}

func (e *inspectingEngine) Take(_ http.ResponseWriter, _ *http.Request, body push.Body, _ ...push.Fanout) error {
	e.inspect(body)
	return errors.New("only inspected")
}

func TestTheEngineLearnsOfAMirrorsBacklogs(t *testing.T) {
	r := newTestRelay(t, Config{})
	for header, want := range map[string]bool{replication.OlderHeader: true, replication.StateFirstHeader: false} {
		req := httptest.NewRequest("GET", "/events/t?format="+replication.Format, nil)
		req.Header.Set(replication.DeflateHeader, "1")
		req.Header.Set(header, "1")
		var isBacklog, asksStream bool
		r.serve(&inspectingEngine{r.blocking, func(body push.Body) {
			b := body.(*mirrorBody)
			isBacklog, asksStream = b.IsBacklog(), b.events != nil
		}}, httptest.NewRecorder(), req)
		if isBacklog != want || !asksStream {
			t.Errorf("with %s, the stream is a backlog: %v; it can become one: %v", header, isBacklog, asksStream)
		}
	}
}
