package feeds

import (
	"strings"
	"testing"
	"time"
)

const linkToPage2 = `</all?page=2>; rel="next"`

func TestTruncatedResponseRemovesNoKey(t *testing.T) {
	play(t, boardFeed(keyedBoard+", idle_timeout: 1h"), func(s *stage) {
		p, l := s.loadBoard()
		s.reconnect(p)
		s.WantSnapshotRequest(0).Serve(board("a2", "b1"), "Link", linkToPage2)
		l.WantChanges("gap", "a2", "b1")
		s.WantLogged("names a next page that is not followed", true)
		s.WantSnapshotRequest(5*time.Second).Serve(board("a2", "b1"), "Link", linkToPage2)
		s.WantSnapshotRequest(27*time.Second).Serve(board("a2", "b1"), "Link", linkToPage2)
		l.WantChanges()
		s.WantState("t", "partial", value("c1"), value("a2"), value("b1"))
		s.WantSnapshotRequest(32 * time.Second).Serve(board("a2", "b1"))
		s.WantState("t", value("a2"), value("b1"))
	})
}

func TestTruncatedResponseWithAllKeysMarksNothing(t *testing.T) {
	play(t, boardFeed(keyedBoard), func(s *stage) {
		p := s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(board("a1", "b1"), "Link", linkToPage2)
		s.WantSnapshotRequest(5*time.Second).Serve(board("a1"), "Link", linkToPage2)
		s.WantState("t", value("a1"), value("b1"))
		l := s.Listen("t", "")
		s.reconnect(p)
		s.WantSnapshotRequest(0).Serve(board("a2", "b1"), "Link", linkToPage2)
		l.WantChanges("harmless", "a2")
	})
}

func TestTruncatedResponseEmptiesNoTopic(t *testing.T) {
	play(t, boardFeed(`topic: "t/{k}", event_key: "{k}", snapshot_each: all`), func(s *stage) {
		p, _ := s.loadBoard()
		s.reconnect(p)
		s.WantSnapshotRequest(0).Serve(board("a1", "d1"), "Link", linkToPage2)
		s.WantState("t/a", value("a1"))
		s.WantState("t/b", "partial", value("b1"))
		s.WantState("t/d", value("d1"))
	})
}

func TestTransformFollowsThePagesOfAResponse(t *testing.T) {
	const program = `topic: t, max_message: 1KiB, max_event: 1KiB, transform: 'select($url) | (.all[] | {key: .k, data: .}), (select(.next) | {next})'`
	firstPage := `{"next":"?after=a",` + board("a2")[1:]
	untouched := []string{"partial", value("a1"), value("b1"), value("c1")}
	for name, c := range map[string]struct {
		secondPage   string
		header, want []string
	}{
		"the last":     {board("b2"), nil, []string{value("a2"), value("b2")}},
		"not the last": {board("b2"), []string{"Link", "<?page=3>; rel=next"}, []string{"partial", value("c1"), value("a2"), value("b2")}},
		"from a cache": {board("b0"), []string{"Age", "5"}, untouched},
		"a loop":       {firstPage, nil, untouched},
		"another host": {`{"next":"http://other/","all":[]}`, nil, untouched},
		"too large":    {board("b2") + strings.Repeat(" ", 990), nil, untouched},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, boardFeed(program), func(s *stage) {
				p, _ := s.loadBoard()
				s.reconnect(p)
				s.WantSnapshotRequest(0).Serve(firstPage, "Link", linkToPage2)
				s.origin.WantRequest("").WantURL("http://o/all?after=a").Serve(c.secondPage, c.header...)
				s.WantState("t", c.want...)
			})
		})
	}
}

func TestTransformSaysThatAPageIsTheLast(t *testing.T) {
	for output, c := range map[string]struct {
		state  []string
		logged string
	}{
		"{next: false}": {[]string{value("a2")}, ""},
		"empty":         {[]string{"partial", value("b1"), value("c1"), value("a2")}, "output {next: false}"},
		"{next: .typo}": {[]string{"partial", value("a1"), value("b1"), value("c1")}, "next must be a string"},
	} {
		program := `topic: t, transform: 'select($url) | (.all[] | {key: .k, data: .}), (select(.all | length < 3) | ` + output + `)'`
		play(t, boardFeed(program), func(s *stage) {
			p, _ := s.loadBoard()
			s.reconnect(p)
			s.WantSnapshotRequest(0).Serve(board("a2"), "Link", linkToPage2)
			s.WantState("t", c.state...)
			s.WantLogged(c.logged, true)
		})
	}
}

func TestPollThatReplacesTheStateWarnsOnceOfFurtherPages(t *testing.T) {
	const items = `transform: '(.all[] | {key: .k, data: .})`
	for settings, want := range map[string]int{
		`each: all, event_key: "{k}"`: 1,
		`idle_timeout: 1m`:            1, // without a mapping
		items + `'`:                   1,
		items + `, {next: false}'`:    0,
		items + `, (select(.all[0].k == "a") | {next: "?after=a"})'`: 0,
		`each: all, event_key: "{k}", updates: merge`:                0,
		`each: all`: 0,
	} {
		play(t, `feeds: [{url: "http://o/all", poll: 5s, topic: t, `+settings+`}]`, func(s *stage) {
			for range 3 {
				s.origin.WantRequest("").Serve(board("a1"), "Link", linkToPage2)
				s.origin.WantRequest("").Serve(board("b1"))
			}
			if got := strings.Count(s.log.String(), "poll had further pages"); got != want {
				s.t.Errorf("%s: %d warnings, want %d", settings, got, want)
			}
		})
	}
}
