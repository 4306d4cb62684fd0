package feeds

import "testing"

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
