package origin

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"freshet/origin/internal/login"
	"freshet/origin/sse"
)

// A quotingSink keeps the data of messages.
type quotingSink struct {
	Sink
	messages []string
}

func (s *quotingSink) Record(_ string, m *sse.Event, _ []Output) {
	s.messages = append(s.messages, string(m.Data))
}

func (s *quotingSink) Forget() { s.messages = nil }

func TestRecordedMessagesDoNotOutliveTheirLogin(t *testing.T) {
	const maxRetired = 64
	sink, l := &quotingSink{}, &Login{}
	(&Source{Sink: sink, Login: l}).setUpOptionals()
	for i := range 2 * maxRetired {
		secret := fmt.Sprintf("%04d-secret", i)
		s := l.shared.NewSession(login.Settings{NoReuse: true, Request: func(context.Context) (*login.Grant, error) {
			return login.NewGrant(time.Now(), http.Header{"T": {secret}}, nil), nil
		}})
		c, _ := s.Connect(t.Context())
		_, _ = c.FillJSON("{login_header.T}")
		sink.Record("", &sse.Event{Data: []byte(secret)}, nil)
		s.Close()
		if i < maxRetired && len(sink.messages) != i+1 {
			t.Fatalf("%d messages are left after %d logins", len(sink.messages), i+1)
		}
		if text := l.Redact(strings.Join(sink.messages, " ")); strings.Contains(text, "secret") {
			t.Fatalf("after %d logins: %s", i+1, text)
		}
	}
}
