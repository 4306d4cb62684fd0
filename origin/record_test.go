package origin

import (
	"fmt"
	"strings"
	"testing"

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
	sink, login := &quotingSink{}, &Login{}
	(&Source{Sink: sink, Login: login}).setUpRecorder()
	for i := range 2 * maxRetired {
		s, secret := &session{}, fmt.Sprintf("%04d-secret", i)
		login.secrets = map[*session][]string{s: {secret}}
		sink.Record("", &sse.Event{Data: []byte(secret)}, nil)
		login.retire(s)
		if i < maxRetired && len(sink.messages) != i+1 {
			t.Fatalf("%d messages are left after %d logins", len(sink.messages), i+1)
		}
		if text := login.Redact(strings.Join(sink.messages, " ")); strings.Contains(text, "secret") {
			t.Fatalf("after %d logins: %s", i+1, text)
		}
	}
}
