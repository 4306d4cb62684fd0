package feeds

import (
	"fmt"
	"testing"
	"time"

	"freshet/ringbuf"
)

func TestPolledKeysDoNotExpire(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", poll: 1h, topic: "m/{id}", event_key: score}]`, func(s *stage) {
		s.node.Retain(&ringbuf.Rules{Default: ringbuf.Rule{Limits: s.node.Limits, KeyTTL: time.Minute}}, 0)
		s.Poll(`[{"id":1}]`)
		s.Post("published", "a&key=k", "1")
		s.WantState("published", "1")
		time.Sleep(2 * time.Minute)
		s.WantState("published")
		s.WantState("m/1", `{"id":1}`)

		s.feeds.use(new(configured))
		time.Sleep(2 * time.Second)
		s.WantState("m/1")
	})
}

// ExpireKeys gives all topics a key_ttl.
func (s *stage) ExpireKeys(ttl time.Duration) {
	s.relay.Topics().Retain(&ringbuf.Rules{Default: ringbuf.Rule{Limits: s.node.Limits, KeyTTL: ttl}}, 0)
}

func TestKeysOfAPollWithUpdatesExpire(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", poll: 1s, topic: t, event_key: "{k}", updates: replace}]`, func(s *stage) {
		s.ExpireKeys(time.Minute)
		s.Poll(`[{"k":"gone"},{"k":"parked"}]`)
		for range 90 {
			s.Poll(`[{"k":"parked"}]`)
		}
		s.WantState("t", `{"k":"parked"}`)
		if events := s.Counted("events_total"); events > 20 {
			t.Errorf("an unchanged item was published %v times", events)
		}
		for range 70 { // no change, which is not the last one again
			s.origin.WantRequest("").Status(204)
		}
		s.WantState("t")
	})
}

func TestRefreshedKeysDoNotHideAFrozenProvider(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", poll: 1s, topic: t, event_key: "{k}", updates: replace, event_timeout: 10s}]`, func(s *stage) {
		s.ExpireKeys(time.Minute)
		l := s.Listen("t", "")
		for range 30 {
			s.Poll(`[{"k":1}]`)
		}
		l.WantSources("down")
	})
}

func TestWithheldPatchesKeepTheirKeyMarked(t *testing.T) {
	play(t, verbatim("topic: t"), func(s *stage) {
		s.ExpireKeys(30 * time.Second)
		s.origin.WantRequest("").Open().Data(list(patch("a", `{"name":"a"}`))).Cut()
		p := s.origin.WantRequest("").Open()
		for n := range 5 {
			change := fmt.Sprintf(`{"n":%d}`, n)
			p.Data(list(patch("a", change), patch("b", change)))
			p.Data(list(patch("a", `{"n":"too soon"}`)))
			time.Sleep(20 * time.Second)
			s.WantState("t", "partial", fmt.Sprintf(`{"name":"a","n":%d}`, n), change)
		}
		p.Data(list(whole("a", `{"n":5}`), patch("a", `{"m":6}`)))
		time.Sleep(20 * time.Second)
		s.WantState("t", `{"n":5,"m":6}`) // b has fallen silent
	})
}

func TestExpiredKeyReturnsMarkedAfterAGap(t *testing.T) {
	play(t, verbatim("topic: t"), func(s *stage) {
		s.ExpireKeys(10 * time.Second)
		s.origin.WantRequest("").Open().Data(list(patch("a", `{"name":"a"}`))).Cut()
		p := s.origin.WantRequest("").Open().Data(list(whole("b", `{}`), patch("b", `{"n":1}`), patch("c", `{}`)))
		time.Sleep(20 * time.Second)
		p.Data(list(patch("new", `{"n":1}`)))
		s.WantState("t", `{"n":1}`)
		p.Data(list(patch("a", `{"n":2}`)))
		s.WantState("t", "partial", `{"n":1}`, `{"name":"a","n":2}`)
	})
}
