package feeds

import (
	"testing"
	"time"
)

func TestPollObeysItsCharset(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", poll: 5s, topic: t, event_key: "{k}"}]`, func(s *stage) {
		l := s.Listen("t", "")
		s.Poll("{\"k\":\"K\xf6ln\"}", "Content-Type", "application/json; charset=ISO-8859-1")
		l.Want(`* {"k":"Köln"}`)
	})
}

func TestNoMessageVanishesBehindObjects(t *testing.T) {
	const program = `transform: 'objects | {key: .k, data: .v, merge: true}'`
	for format, frame := range map[string]string{"sse": "data: ", "json": ""} {
		play(t, `feeds: [{url: "http://o/", topic: t, format: `+format+`, `+program+`}]`, func(s *stage) {
			p := s.origin.WantRequest("").Open()
			send := func(message string) { p.Send(frame + message + "\n\n") }
			send(`{"k":1,"v":{"a":1,"b":1}}`)
			send("\ufeff" + `{"k":1,"v":{"a":2}}`)
			send(`{"k":1,"v":{"b":NaN,"c":3}}`)
			send(`ping`)
			time.Sleep(time.Second) // the first patch waits for the state
			s.WantState("t", `{"a":2,"c":3}`)
			s.WantCounted(map[string]float64{"empty_messages_total": 1})
			send(`{"k":1,"v":{"a":}}`)
			send(`{"k":1,"v":{"c":4}}`)
			s.WantState("t", "partial", `{"a":2,"c":3}`)
		})
	}
}

func TestStartWarnsOfRegularExpressions(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, transform: '{data: test("(?=a)")}'}]`, func(s *stage) {
		s.WantLogged("look-around", true)
	})
}
