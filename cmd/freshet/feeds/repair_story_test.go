package feeds

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/origin/sse"
)

func boardFeed(settings string) string {
	return `feeds: [{name: t, url: "http://o/", retry: 10ms, snapshot_url: /all, ` + settings + `}]`
}

const keyedBoard = `topic: t, event_key: "{k}", snapshot_each: all`

// board returns a response with an item for each text such as "a1".
func board(values ...string) string {
	for i := range values {
		values[i] = value(values[i])
	}
	return `{"all":[` + strings.Join(values, ",") + `]}`
}

func value(text string) string { return fmt.Sprintf(`{"k":%q,"v":%s}`, text[:1], text[1:]) }

// WantSnapshotRequest waits for the request, and wants it after a time.
func (s *stage) WantSnapshotRequest(after time.Duration) *pulled {
	s.t.Helper()
	began := time.Now()
	p := s.origin.WantRequest("").WantURL("http://o/all")
	if took := time.Since(began); (took - after).Abs() > 200*time.Millisecond {
		s.t.Errorf("the request came after %v, want %v", took, after)
	}
	if got := p.request.Header.Get("Cache-Control"); got != "no-cache" {
		s.t.Errorf("Cache-Control is %q", got)
	}
	return p
}

// Serve sends a whole response, and gives the relay time to commit it.
func (p *pulled) Serve(body string, header ...string) {
	io.WriteString(p.Respond(200, header...).w, body)
	p.w.Close()
	time.Sleep(50 * time.Millisecond)
}

// WantChanges wants the events since the last call: values as for board, "-a" for a removal, and three kinds of gaps.
func (l *listener) WantChanges(want ...string) {
	l.t.Helper()
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	var got []string
	for _, e := range l.events {
		switch data := string(e.Data); {
		case e.Type == sse.TypeGap && strings.Contains(data, `"partial":true`):
			got = append(got, "partial")
		case e.Type == sse.TypeGap && strings.Contains(data, `"key":""`):
			got = append(got, "harmless")
		case e.Type == sse.TypeGap:
			got = append(got, "gap")
		case e.Remove:
			got = append(got, "-"+e.Key)
		case !e.Control():
			_, version, _ := strings.Cut(data, `"v":`)
			got = append(got, e.Key+strings.TrimSuffix(version, "}"))
		}
	}
	if l.events = nil; !slices.Equal(got, want) {
		l.t.Errorf("the subscriber got %q, want %q", got, want)
	}
}

// loadBoard lets a feed begin with a1, b1 and c1, and returns ten seconds later, between the two rechecks.
func (s *stage) loadBoard() (*pulled, *listener) {
	p := s.origin.WantRequest("").Open()
	s.WantSnapshotRequest(0).Serve(board("a1", "b1", "c1"))
	s.passRecheck(board("a1", "b1", "c1"))
	return p, s.Listen("t", "")
}

// passRecheck lets the ten seconds after a response pass, and serves the recheck in them.
func (s *stage) passRecheck(body string) {
	s.t.Helper()
	s.WantSnapshotRequest(5 * time.Second).Serve(body)
	time.Sleep(5 * time.Second)
}

// reconnect cuts a stream without ids, and opens the next.
func (s *stage) reconnect(p *pulled) {
	p.Cut()
	s.origin.WantRequest("").Open()
}

func TestBoardIsPartialUntilTheFirstResponse(t *testing.T) {
	play(t, boardFeed(keyedBoard), func(s *stage) {
		request := s.origin.WantRequest("")
		s.WantState("t", "partial")
		p := request.Open().Data(value("a2"))
		snapshot := s.WantSnapshotRequest(0)
		time.Sleep(3 * time.Second)
		s.WantState("t", "partial", value("a2"))
		snapshot.Serve(board("a1", "b1"))
		s.WantState("t", value("b1"), value("a2"))

		// A cache may have answered.
		l := s.Listen("t", "")
		p.Data(value("c1"))
		s.WantSnapshotRequest(2 * time.Second).Serve(board("a1", "b1"))
		s.WantSnapshotRequest(27 * time.Second).Serve(board("a1", "b2"))
		l.WantChanges("c1", "b2")
		p.Send(":\n")
		s.origin.WantNone(40 * time.Second)
	})
}

func TestEmptyBoardIsComplete(t *testing.T) {
	play(t, boardFeed(keyedBoard), func(s *stage) {
		s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(board())
		s.WantState("t")
	})
}

func TestPromptResponseMarksNothing(t *testing.T) {
	play(t, boardFeed(keyedBoard), func(s *stage) {
		p, l := s.loadBoard()
		p.Cut()
		s.origin.WantRequest("").Open().Data(value("a3"), value("a4"))
		snapshot := s.WantSnapshotRequest(0)
		time.Sleep(1900 * time.Millisecond)
		l.WantChanges()
		snapshot.Serve(board("a4", "b1", "d1"))
		l.WantChanges("harmless", "a3", "a4", "d1", "-c")
		s.WantState("t", value("b1"), value("a4"), value("d1"))
	})
}

func TestSlowResponseFollowsAnOrdinaryGap(t *testing.T) {
	play(t, boardFeed(keyedBoard), func(s *stage) {
		p, l := s.loadBoard()
		p.Cut()
		s.origin.WantRequest("").Open().Data(value("a3"))
		snapshot := s.WantSnapshotRequest(0)
		time.Sleep(2 * time.Second)
		l.WantChanges("gap", "a3")
		s.WantState("t", "partial", value("b1"), value("c1"), value("a3"))
		snapshot.Serve(board("a2", "b1"))
		l.WantChanges("b1", "-c")
		s.WantState("t", value("a3"), value("b1"))
	})
}

func TestResponsesThatDoNotCount(t *testing.T) {
	play(t, boardFeed(keyedBoard+`, max_message: 1KiB, max_event: 1KiB, idle_timeout: 1h, fail: {error: "*"}`), func(s *stage) {
		p, l := s.loadBoard()
		p.Cut()
		s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(board("a0"), "Age", "1")
		l.WantChanges("gap")
		s.WantSnapshotRequest(5 * time.Second).Status(503)
		s.WantSnapshotRequest(5 * time.Second).Serve(`{"error":"busy","all":[]}`)
		s.WantSnapshotRequest(10 * time.Second).Serve("")
		s.WantSnapshotRequest(20 * time.Second).Serve(`{"all":[{"id":1}]}`)
		s.WantSnapshotRequest(30 * time.Second).Serve(board("a" + strings.Repeat("1", 1024)))
		s.WantSnapshotRequest(30*time.Second).Respond(429, "Retry-After", "100").w.Close()
		l.WantChanges()
		s.WantLogged("snapshot not loaded", true)
		s.WantSnapshotRequest(100*time.Second).Serve(board("a1"), "Age", "60")
		l.WantChanges("a1", "-b", "-c")
		s.WantState("t", value("a1"))
	})
}

func TestBoardIsPartialWhileAResponseLosesAnItem(t *testing.T) {
	tooLarge := "c" + strings.Repeat("1", 100)
	play(t, boardFeed(keyedBoard+", max_event: 100, idle_timeout: 1h"), func(s *stage) {
		p, l := s.loadBoard()
		p.Cut()
		p = s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(board("a1", "b1", tooLarge))
		l.WantChanges("harmless", "partial", "-c")
		s.WantSnapshotRequest(5 * time.Second).Serve(board("a1", "b1", tooLarge))
		s.WantSnapshotRequest(27 * time.Second).Serve(board("a1", "b1", tooLarge))
		l.WantChanges()
		p.Data(value("a2"), value("b2"))
		l.WantChanges("a2", "b2")
		s.WantState("t", "partial", value("a2"), value("b2"))
		s.WantSnapshotRequest(32 * time.Second).Serve(board("a2", "b2", "c2"))
		s.WantState("t", value("c2"), value("a2"), value("b2"))
		s.origin.WantNone(40 * time.Second)
	})
}

func TestTopicOfALostItemIsCompleteOnceAResponseOmitsIt(t *testing.T) {
	play(t, boardFeed(`topic: "t/{k}", event_key: "{k}", snapshot_each: all, max_event: 100, idle_timeout: 1h`), func(s *stage) {
		s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(board("a1", "b"+strings.Repeat("1", 100)))
		s.WantState("t/a", value("a1"))
		s.WantState("t/b", "partial")
		s.WantSnapshotRequest(5 * time.Second).Serve(board("a1"))
		s.WantState("t/b")
	})
}

func TestGapsInARowShareRequests(t *testing.T) {
	const gap = "event: freshet.gap\ndata: {}\n\n"
	play(t, boardFeed(keyedBoard), func(s *stage) {
		p, l := s.loadBoard()
		p.Cut()
		p = s.origin.WantRequest("").Open().Send(gap) // the origin notices the same loss
		s.WantSnapshotRequest(0).Serve(board("a1", "b2"))
		l.WantChanges("harmless", "b2", "-c")
		p.Data(value("a2")).Send(gap).Data(value("b3"))
		l.WantChanges("a2", "gap", "b3")
		s.WantSnapshotRequest(5 * time.Second).Serve(board("a3", "b2"))
		l.WantChanges("a3")
		s.WantState("t", value("b3"), value("a3"))
	})
}

func TestSuccessorRequestsOnlyWhatIsMissing(t *testing.T) {
	play(t, boardFeed(keyedBoard), func(s *stage) {
		p, _ := s.loadBoard()
		p.Send("id: 1\ndata: " + value("a2") + "\n\n")
		s.TakeOver(s.node)
		p = s.origin.WantRequest("1").Open()
		s.origin.WantNone(20 * time.Second)
		p.Send("event: freshet.gap\ndata: {}\n\n")
		s.WantSnapshotRequest(0).Status(500)
		s.TakeOver(s.node)
		s.origin.WantRequest("1").Open()
		s.WantSnapshotRequest(0).Serve(board("a2"))
		s.WantState("t", value("a2"))
	})
}

func TestResponseIsNoEvent(t *testing.T) {
	play(t, boardFeed(keyedBoard+", event_timeout: 1m"), func(s *stage) {
		l := s.Listen("t", "")
		for n := range 4 {
			p := s.origin.WantRequest("").Open()
			s.WantSnapshotRequest(0).Serve(board(fmt.Sprint("a", n)))
			s.passRecheck(board(fmt.Sprint("a", n)))
			time.Sleep(9 * time.Second)
			p.w.Close()
		}
		l.WantSources("down")
	})
}

func TestRepairOfManyTopics(t *testing.T) {
	play(t, boardFeed(`topic: "t/{k}", event_key: "{k}", snapshot_each: all`), func(s *stage) {
		p := s.origin.WantRequest("").Open().Data(value("a2"))
		snapshot := s.WantSnapshotRequest(0)
		time.Sleep(3 * time.Second)
		s.WantState("t/a", "partial", value("a2"))
		snapshot.Serve(board("a1", "b1", "c1"))
		s.WantState("t/a", value("a2"))
		s.WantSnapshotRequest(2 * time.Second).Serve(board("a2", "b1", "c1"))
		b, c := s.Listen("t/b", ""), s.Listen("t/c", "")
		p.Cut()
		s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(board("a2", "b1", "d1"))
		b.WantChanges("harmless")
		c.WantChanges("harmless", "-c")
		s.WantState("t/d", value("d1"))
	})
}

func TestPatchesBuildOnTheResponse(t *testing.T) {
	const program = `topic: t, transform: 'if $url then .all[] | {key: .k, data: .} else {key: .k, data: ., merge: true} end'`
	play(t, boardFeed(program), func(s *stage) {
		p := s.origin.WantRequest("").Open().Data(`{"k":"a","w":1}`)
		s.WantSnapshotRequest(0).Serve(board("a1", "b1"))
		s.WantState("t", value("b1"), `{"k":"a","v":1,"w":1}`)
		s.passRecheck(board("a1", "b1"))

		p.Cut()
		p = s.origin.WantRequest("").Open().Data(`{"k":"a","w":2}`)
		s.WantSnapshotRequest(0).Serve(board("a2", "b1"))
		s.WantState("t", value("b1"), `{"k":"a","v":2,"w":2}`)
		s.passRecheck(board("a2", "b1"))

		// This patch cannot wait, so the response may be older.
		p.Cut()
		p = s.origin.WantRequest("").Open().Data(`{"k":"a","w":3}`)
		snapshot := s.WantSnapshotRequest(0)
		time.Sleep(3 * time.Second)
		snapshot.Serve(board("a2", "b2"))
		p.Data(`{"k":"b","w":3}`)
		s.WantState("t", "partial", `{"k":"a","v":2,"w":2}`, `{"k":"b","v":2,"w":3}`)
	})
}

func TestSnapshotURLIsRefusedWithTheReason(t *testing.T) {
	const keyed = `topic: t, event_key: "{k}", snapshot_url: /all`
	for feed, want := range map[string]string{
		`url: "http://o/", poll: 1s, ` + keyed:                                        "poll",
		`url: "http://o/", updates: merge, ` + keyed:                                  "merge",
		`url: "ws://o/", demand: {subscribe: ".", allow: "."}, ` + keyed:              "demand",
		`url: "redis://o?stream=s", ` + keyed:                                         "Redis",
		`url: "nats://o/S", ` + keyed:                                                 "NATS",
		`template: "http://o/{topic}", event_key: "{k}", snapshot_url: /all`:          "template",
		`url: "http://o/", topic: t, snapshot_url: /all`:                              "must have keys",
		`url: "http://o/", prefix: t/, event_key: "{k}", snapshot_url: /all`:          "names no topics",
		`url: "http://o/", topic: t, snapshot_each: all`:                              "needs snapshot_url",
		`url: "http://o/", snapshot_each: "a..b", ` + keyed:                           "snapshot_each: ",
		`url: "http://o/", topic: t, event_key: "{k}", snapshot_url: "http://other/"`: "hosts in redirects",
	} {
		feeds, err := config.LoadFeeds(writeConfig(t, "{"+feed+"}"), nil)
		if err == nil {
			err = (&Trial{Feed: feeds[0]}).Run(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), "snapshot_") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", feed, err, want)
		}
	}
}
