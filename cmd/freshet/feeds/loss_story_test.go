package feeds

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/sse"
	"freshet/relay/topic"
)

// Item sends an item of a topic below m/.
func (p *pulled) Item(topic string) *pulled {
	p.t.Helper()
	return p.Send(fmt.Sprintf("data: {\"t\":%q}\n\n", topic))
}

// WantLog wants a topic's log, with "e" for an event and "G" for a gap.
func (s *stage) WantLog(topic, want string) {
	s.t.Helper()
	synctest.Wait()
	l := s.Listen(topic+"?from=oldest", "")
	synctest.Wait()
	l.Leave()
	got := ""
	for _, e := range l.events {
		if e.Type == sse.TypeGap {
			got += "G"
		} else if !e.Control() {
			got += "e"
		}
	}
	if got != want {
		s.t.Errorf("the log of %s is %q, want %q", topic, got, want)
	}
}

func TestGapReachesTheFeedsTopicsOnly(t *testing.T) {
	play(t, `feeds: [{name: a, url: "http://a/", topic: "m/{t}"}, {name: b, url: "http://b/", topic: "m/{t}"}]`, func(s *stage) {
		a, b := s.origin.WantRequest("").Open(), s.origin.WantRequest("").Open()
		if a.request.Host != "a" {
			a, b = b, a
		}
		s.Post("m/posted", "", "x")
		b.Item("other").Item("both")
		synctest.Wait()
		a.Item("own").Item("both").Cut()
		a = s.origin.WantRequest("").Open().Item("backlog").Item("backlog")
		time.Sleep(2 * time.Second)
		a.Item("later")
		for topic, want := range map[string]string{"own": "eG", "both": "eeG", "backlog": "Gee", "later": "e", "other": "e", "posted": "e"} {
			s.WantLog("m/"+topic, want)
		}
		a.Cut()
		s.origin.WantRequest("").Open()
		for topic, want := range map[string]string{"own": "eG", "backlog": "GeeG", "later": "eG"} {
			s.WantLog("m/"+topic, want)
		}
	})
}

// Not even a reconnect every minute keeps a topic alive, or brings it back.
func TestGapsLetTopicsExpire(t *testing.T) {
	play(t, `{topics: {forget: 2m, rules: [{match: "m/*", age: 30s}]}, feeds: [{url: "http://o/", topic: "m/{t}", idle_timeout: 1m}]}`, func(s *stage) {
		s.origin.WantRequest("").Open().Item("over")
		for range 10 {
			s.origin.WantRequest("").Open()
		}
		s.WantCounted(map[string]float64{"gaps_total": 1})
		if names := s.relay.Topics().NamesWithPrefix("m/", false); len(names) > 0 {
			t.Errorf("topics: %q", names)
		}
	})
}

func TestDataThatIsDroppedLeavesAGap(t *testing.T) {
	long := strings.Repeat("x", 257)
	for message, want := range map[string]string{
		`{"d":{"t":1,"k":"` + long[1:] + `"}}`:                "ee",
		`{"d":{"t":1,"k":"` + long + `"}}`:                    "eG",
		`{"d":{"t":1,"k":"` + long + long + `"}}`:             "eG",
		`{"d":{"t":1,"k":"a\nb"}}`:                            "eG",
		`{"d":{"t":2,"k":"a\nb"}}`:                            "e",
		`{"d":{"t":1,"k":"cut`:                                "eG",
		`[{"error":"no ZZZ"},{"d":{"t":1,"k":"b"}}]`:          "ee",
		`{"error":"no ZZZ","d":[{"t":1,"k":"b"},{"z":true}]}`: "eG",
		`{"error":"no ZZZ","d":{"t":1,"k":"b"}}`:              "e",
		`{"d":{"t":1,"status":"open"}}`:                       "e",
		`[DONE]`:                                              "e",
	} {
		t.Run(message[:min(len(message), 40)], func(t *testing.T) {
			play(t, `feeds: [{url: "http://o/", each: d, topic: "m/{t}", event_key: "{k}", fail: {error: "*"}}]`, func(s *stage) {
				s.origin.WantRequest("").Open().Send(`data: {"d":{"t":1,"k":"a"}}` + "\n\ndata: " + message + "\n\n")
				s.WantLog("m/1", want)
				if published := strings.Contains(message, `"`+long[1:]+`"`); !published {
					if s.Counted("dropped_events_total") == 0 {
						t.Error("nothing was counted")
					}
					s.WantLogged("error=", true)
				}
			})
		})
	}
}

func TestPollExplainsTwoItemsWithOneKey(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", poll: 5s, topic: t, event_key: "{k}"}]`, func(s *stage) {
		s.Poll(`[{"k":1},{"k":1}]`)
		s.WantCounted(map[string]float64{"dropped_events_total": 0})
		s.Poll(`[{"k":1,"v":1},{"k":1,"v":2}]`)
		s.WantCounted(map[string]float64{"dropped_events_total": 1})
		s.WantLogged("make event_key unique", true)
		s.WantState("t", `{"k":1,"v":2}`)
	})
}

// A feed passes over a view's output without a gap, and a template does not pull one.
func TestFeedsLeaveViewsAlone(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", prefix: m/}, {template: "http://o/{topic}"}]`, func(s *stage) {
		s.relay.Topics().SetDerivations([]topic.Derivation{{Outputs: "m/today", Match: "m/games/*"}, {Outputs: "all", Match: "m/games/*"}})
		p, output, game := s.origin.WantRequest("").Open(), s.Listen("m/today", ""), s.Listen("m/games/1", "")
		p.Send("topic: m/today\nid: 1\ndata: 1\n\ntopic: m/games/1\nid: 2\ndata: 2\n\n")
		output.Want()
		game.Want("2 2")
		s.WantLogged("m/today is the output of a view", true)
		s.Listen("all", "")
		s.origin.WantNone(10 * time.Second)
	})
}
