package feeds

import (
	"testing"
	"time"
)

// requestsByPath opens the next two requests.
func (s *stage) requestsByPath() map[string]*pulled {
	byPath := map[string]*pulled{}
	for range 2 {
		p := s.origin.WantRequest("").Open()
		byPath[p.request.URL.Path] = p
	}
	return byPath
}

func TestFeedsThatShareOnlyAPrefixOwnTheirTopics(t *testing.T) {
	const feed = `prefix: p/, retry: 10ms, transform: ".[] # snapshot, cursor"`
	play(t, `feeds: [{name: t, url: "http://o/t", `+feed+`}, {name: u, url: "http://o/u", `+feed+`}]`, func(s *stage) {
		const first, second = `{"topic":"p/t","key":1,"data":1}`, `{"topic":"p/t","key":2,"data":2}`
		feeds := s.requestsByPath()
		feeds["/u"].Data(list(`{"topic":"p/u","key":1,"data":1}`))
		feeds["/t"].Data(list(first, second, snapshot, `{"cursor":"1"}`))
		s.TakeOver(s.node)
		s.origin.WantRequest("1").Open().Data(list(second, snapshot))
		s.WantState("p/t", "2")
		s.WantState("p/u", "1")
	})
}

func TestSnapshotWithoutKeysMarksWhatItDisplaces(t *testing.T) {
	play(t, `feeds: [{name: t, url: "http://o/t", topic: t, snapshot: reset}, {name: u, url: "http://o/u", topic: t}]`, func(s *stage) {
		feeds := s.requestsByPath()
		feeds["/u"].Send("key: u\ndata: 1\n\n")
		s.WantState("t", "1")
		feeds["/t"].Send("event: reset\nkey: t\ndata: 2\n\n")
		s.WantState("t", "1", "2")
		feeds["/t"].Send("event: reset\ndata: 3\n\n")
		s.WantState("t", "partial", "3")
		s.WantLogged("set updates", true)
	})
}

func TestChangeThatDisplacesItsSnapshotIsMarked(t *testing.T) {
	const feed = `topic: t, snapshot: reset, event_key: "{k}"`
	play(t, `feeds: [{name: t, url: "http://o/t", `+feed+`}, {name: u, url: "http://o/u", `+feed+`}]`, func(s *stage) {
		const other = `{"k":"u"}`
		feeds := s.requestsByPath()
		feeds["/u"].Send("event: reset\ndata: " + other + "\n\n")
		time.Sleep(time.Second) // the feed waits for the empty log
		s.WantState("t", other)
		for _, step := range []struct {
			event, data string
			isWhole     bool
		}{
			{"reset", `{"k":"t","at":{"x":1,"y":1}}`, true},
			{"change", `{"k":"t","at":{"x":2,"y":2}}`, true},
			{"change", `{"k":"t","at":{"x":3}}`, false},
			{"change", `{"k":"t","at":{"x":4}}`, false},
			{"change", `{"k":"t","at":{"x":5,"y":5}}`, true},
			{"change", `{"k":"t"}`, false},
			{"reset", `{"k":"t"}`, true},
		} {
			feeds["/t"].Send("event: " + step.event + "\ndata: " + step.data + "\n\n")
			if step.isWhole {
				s.WantState("t", other, step.data)
			} else {
				s.WantState("t", "partial", other, step.data)
			}
		}
	})
}

func TestKeysOfAnotherFeedStopWithholdingPatches(t *testing.T) {
	const feed = `topic: t, transform: ".[] # merge"`
	play(t, `feeds: [{name: t, url: "http://o/t", `+feed+`}, {name: u, url: "http://o/u", `+feed+`}]`, func(s *stage) {
		feeds := s.requestsByPath()
		feeds["/u"].Data(list(whole("u", `{"u":1}`)))
		s.WantState("t", `{"u":1}`)
		feeds["/t"].Data(list(`{"gap":true}`, patch("a", `{"a":1}`)))
		s.WantState("t", "partial", `{"u":1}`)
		feeds["/u"].Data(list(whole("u", `{"u":2}`)))
		time.Sleep(time.Second)
		feeds["/t"].Data(list(patch("b", `{"b":1}`)))
		s.WantState("t", "partial", `{"u":2}`, `{"b":1}`, `{"a":1}`)
	})
}
