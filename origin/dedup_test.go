package origin

import (
	"strings"
	"testing"
	"testing/synctest"

	"freshet/origin/sse"
)

// What only the log knows is a repeat once in a run: an origin that says the
// same under the same id again and again says something new from then on.
func TestRepeatsFromLogCountOnce(t *testing.T) {
	l := newLedger()
	l.Append(t.Context(), "t", []sse.Event{{ID: "1", Data: []byte("tick")}})
	l.Append(t.Context(), "t", []sse.Event{{ID: "2", Data: []byte("tock")}})
	l.lines = nil
	story(t, func(t *testing.T, o *puppetOrigin, _ *ledger, s *Source) {
		r := o.WantRequest("2").Open() // where the log ends
		r.Event("1", "tick").Event("2", "tock").Event("1", "tick").Event("2", "tock")
		l.Want(t, "t 1 tick", "t 2 tock")
	}, func(s *Source) { s.Sink, s.Log = l, l })
}

// An earlier following left events that cannot be resumed from: what came
// meanwhile is lost, and that is said.
func TestFollowAgainWithoutIDs(t *testing.T) {
	l := newLedger()
	followStory(t, func(t *testing.T, o *puppetOrigin, _ *ledger, s *Source) {
		f := follow(t, s, "a", "")
		o.WantRequest("").Open().Send("data: x\n\n")
		synctest.Wait()
		f.Leave()
		l.newest["a"] = "at-1" // the log gave it a position
		s.template.release("a", place{newest: "at-1"})

		f = follow(t, s, "a", "")
		o.WantRequest("").Open().Send("data: y\n\n")
		l.Want(t, "a  x", "a GAP", "a  y")
		f.Leave()
	}, func(s *Source) { s.Sink, s.Log = l, l })
}

// A subscriber comes with an id that a relay made which has restarted since. An
// origin that is no relay cannot know what came after.
func TestFollowFromAPositionOfAnotherRelay(t *testing.T) {
	const position = "eitwt5p6m72q-2a" // of June 2026
	if !madeByRelay(position) {
		t.Fatal(position, "does not look like a relay's")
	}
	for _, id := range []string{"", "41", "1526919030474-0", "1-1", "mh7c3kq8-5", strings.Repeat("z", 12) + "-1"} {
		if madeByRelay(id) {
			t.Errorf("%s looks like a relay's", id)
		}
	}
	followStory(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		f := follow(t, s, "a", position)
		o.WantRequest(position).Open().Cut()
		o.WantRequest(position).Open().Send("retry: 1000\n:\n\n").Event("1", "x").Event("2", "y")
		l.Want(t, "a GAP", "a 1 x", "a 2 y")
		f.Leave()

		f = follow(t, s, "b", position) // the origin is a relay, and knows it
		o.WantRequest(position).Open().Send("event: freshet.open\ndata:\nid: "+position+"\n\n").Event("1", "x")
		l.Want(t, "b 1 x")
		f.Leave()

		f = follow(t, s, "c", position) // the origin is a relay, and does not
		o.WantRequest(position).Open().Send("event: freshet.open\ndata:\nid: "+position+"\n\n").
			Send("event: freshet.gap\ndata: {}\nid: 15cm57ba4p-9\n\n").Event("1", "x")
		l.Want(t, "c GAP", "c 1 x")
		f.Leave()
	})
}

// The events of a topic that has ended here are repeats, too. Those of other topics among them do not come twice.
func TestRepeatsOfEndedTopic(t *testing.T) {
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		l.fail = func(topic string, e sse.Event) error {
			if topic == "p/ended" {
				return statusError(410)
			}
			return nil
		}
		four := "topic: p/a\nid: 1\ndata: x\n\n" + "topic: p/ended\nid: 2\ndata: x\n\n" +
			"topic: p/ended\nid: 3\ndata: x\n\n" + "topic: p/a\nid: 4\ndata: x\n\n"
		o.WantRequest("").Open().Send(four).Cut()
		o.WantRequest("4").Open().Send(four)
		l.Want(t, "p/a 1 x", "p/a 4 x")
	}, func(s *Source) { s.Topic, s.Prefix = "", "p/" })
}

// If events of one topic cannot be committed, the origin sends the whole read again. Those of other topics do not come
// twice, if they have an id.
func TestRepeatsAmongFailedEvents(t *testing.T) {
	a1, b2, a3 := "topic: p/a\nid: 1\ndata: x\n\n", "topic: p/b\nid: 2\ndata: x\n\n", "topic: p/a\nid: 3\ndata: x\n\n"
	b, a, a5 := "topic: p/b\ndata: no id\n\n", "topic: p/a\ndata: no id\n\n", "topic: p/a\nid: 5\ndata: x\n\n"
	together := []string{b2 + a3 + b + b + a + a5}
	for name, again := range map[string][]string{"together": together, "apart": {b2, a3, b, b, a, a5}} {
		t.Run(name, func(t *testing.T) {
			story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
				failures := 2
				l.fail = func(topic string, e sse.Event) error {
					if topic == "p/b" && failures > 0 {
						failures--
						return statusError(503)
					}
					return nil
				}
				o.WantRequest("").Open().Send(a1).Send(together[0])
				o.WantRequest("1").Open().Send(together[0])
				r := o.WantRequest("1").Open()
				for _, read := range again {
					r.Send(read)
				}
				l.WantByTopic(t, "p/a 1 x", "p/a 3 x", "p/a  no id", "p/a 5 x", "p/a  no id", "p/a  no id",
					"p/b 2 x", "p/b  no id", "p/b  no id")
			}, func(s *Source) { s.Topic, s.Prefix = "", "p/" })
		})
	}
}

// If all events have the same id, an event that comes after a failed one is new, even if it equals an earlier one.
func TestRepeatsOfConstantID(t *testing.T) {
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		failed := false
		l.fail = func(_ string, e sse.Event) error {
			if string(e.Data) == "on" && !failed {
				failed = true
				return statusError(503)
			}
			return nil
		}
		const on, off = "id: k\ndata: on\n\n", "id: k\ndata: off\n\n"
		o.WantRequest("").Open().Send(off).Send(on)
		o.WantRequest("k").Open().Send(on).Send(off).Send(on).Send(on)
		l.Want(t, "t k off", "t k on", "t k off", "t k on", "t k on")
	})
}

// Repeats are recognised behind an event without an id, with which an origin may greet each connection.
func TestRepeatsAfterAGreeting(t *testing.T) {
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		const hello = "data: hello\n\n"
		o.WantRequest("").Open().Send(hello).Event("1", "x").Event("2", "x").Cut()
		o.WantRequest("2").Open().Send(hello).Event("2", "x").Event("3", "x")
		l.Want(t, "t  hello", "t 1 x", "t 2 x", "t  hello", "t 3 x")
	})
}
