package story

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// The origin of a poll refuses r1, and a goal is scored. Another relay's probe is the first to read of it.
func TestProbeOfAPoll(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	t.Parallel()
	const (
		kickoff = `{"k":"a","score":"1:0"}`
		goal    = `{"k":"a","score":"2:0"}`
		other   = `{"k":"b","score":"0:0"}`

		mapped  = `topic: scores/a, each: items, event_key: "{k}"`
		replace = mapped + ", updates: replace"
		merge   = mapped + ", updates: merge"
		spread  = `prefix: scores/, updates: replace, transform: '.items[] | {topic: ("scores/" + .k), key: .k, data: ., remove: (.score == null)}'`
		program = "topic: scores/a, updates: replace, transform: "
		alerts  = program + `'.items[] | {key: .k, data: .score}, {event: "alert", data: .}'`
	)
	crowd := ""
	for i := range 256 {
		crowd += fmt.Sprintf(`{"k":"m%d","score":"0:0"},`, i)
	}
	for _, c := range []struct {
		name, settings string
		responses      []string // from the first probe on; the last one repeats
		stays          bool     // r1 is served again after the first probe

		wantScore   string
		wantGaps    int
		wantPartial bool
	}{
		{"each change once", replace, []string{goal, ""}, false, "1:0", 1, true},
		{"each change once, and no move", replace, []string{goal, ""}, true, "1:0", 1, true},
		{"the second probe takes it", replace, []string{"", goal, ""}, false, "1:0", 1, true},
		{"each change once, then 204", replace, []string{goal, noContent}, false, "1:0", 1, true},
		{"each change once, then another key", replace, []string{goal, other}, false, "1:0", 1, true},
		{"a key has left the list", replace, []string{other}, false, "1:0", 0, false},
		{"a key has left the list, and no move", replace, []string{other}, true, "1:0", 0, false},
		{"the key is listed later", replace, []string{goal, "", "", goal}, false, "2:0", 1, false},
		{"a removal under a prefix", spread, []string{`{"k":"a"}`, ""}, false, "1:0", 1, true},
		{"a known change ages out", replace, []string{kickoff, ""}, false, "1:0", 0, false},
		{"a known change ages out under a prefix", spread, []string{kickoff, ""}, true, "1:0", 0, false},
		{"a loss in another topic", spread, []string{other, ""}, false, "1:0", 0, false},
		{"a loss beyond the noted items", spread, []string{crowd + goal, ""}, false, "1:0", 1, true},
		{"a known event without a key ages out", alerts, []string{kickoff, ""}, false, "1:0", 0, false},
		{"an event without a key is lost", alerts, []string{`{"k":"a","score":"1:0","card":1}`, ""}, false, "1:0", 1, true},
		{"a clock without a key", program + `'(.items[] | {key: .k, data: .}), {data: now}'`, []string{other}, false, "1:0", 0, false},
		{"no change", replace, []string{""}, false, "1:0", 0, false},
		{"all keys", replace, []string{goal}, false, "2:0", 0, false},
		{"all keys, unchanged", replace, []string{kickoff}, false, "1:0", 0, false},
		{"all keys, and no move", replace, []string{kickoff}, true, "1:0", 0, false},
		{"all keys under a prefix", spread, []string{goal}, false, "2:0", 0, false},
		{"all keys on demand", replace + ", demand: {allow: a}", []string{kickoff}, false, "1:0", 0, false},
		{"all keys, merged", merge, []string{goal}, false, "2:0", 0, false},
		{"all keys, merged, and no move", merge, []string{kickoff}, true, "1:0", 0, false},
		{"all keys, merged by a program", program + `'.items[] | {key: .k, data: ., merge: true}'`, []string{goal}, false, "2:0", 0, false},
		{"a cursor", program + `'(.items[] | {key: .k, data: .}), {cursor: "7"}'`, []string{goal}, false, "2:0", 0, false},
		{"no updates", mapped, []string{goal}, false, "2:0", 0, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				o := newPickyOrigin(t)
				o.treat(listingInTurn(kickoff), threeRelays...)
				url := o.url + "/poll"
				switch {
				case strings.Contains(c.settings, "demand"):
					url += "?keys={keys}"
				case strings.Contains(c.settings, "cursor"):
					url += "?after={cursor}"
				}
				s := newStageFromR1(t, o.feeds(fmt.Sprintf("name: %s, url: %q, poll: 3s, %s", ownedByR1("poll"), url, c.settings)))
				viewer := recordStream(t, s.member("r3"), "scores/a?keys=a")
				time.Sleep(15 * time.Second)

				listing := listingInTurn(c.responses...)
				o.treat(answering(http.StatusBadGateway), "r1")
				o.treat(listing, "r2", "r3")
				wantMoves := 1.0
				if c.stays {
					eventually(t, "a probe", func() (string, bool) { return "none", len(o.visitsSince(o.began, "/poll", "r2", "r3")) > 0 })
					o.treat(listing, "r1")
					wantMoves = 0
				}
				time.Sleep(recovery)

				s.wantSum("freshet_feed_takeovers_total", wantMoves)
				page := s.member("r3").exchange(http.MethodGet, "/events/scores/a?from=state&format=json", "")
				if !strings.Contains(page, c.wantScore) || strings.Contains(page, `"partial":true`) != c.wantPartial {
					t.Errorf("want %s with partial = %v, got %s", c.wantScore, c.wantPartial, page)
				}
				if gaps := viewer.tally().gaps; gaps != c.wantGaps {
					t.Errorf("%d gaps, want %d:\n%s", gaps, c.wantGaps, viewer.String())
				}
			})
		})
	}
}

const noContent = "204"

// listingInTurn answers each poll with the next items, and then keeps repeating the last.
func listingInTurn(items ...string) http.HandlerFunc {
	var polls atomic.Int32
	return func(w http.ResponseWriter, _ *http.Request) {
		turn := min(int(polls.Add(1)), len(items))
		if items[turn-1] == noContent {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		fmt.Fprintf(w, `{"items":[%s]}`, items[turn-1])
	}
}
