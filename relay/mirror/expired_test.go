package mirror

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/ringbuf"
)

// An id that names a topic's end still does so when the topic has expired.
func TestResumeAfterExpiry(t *testing.T) {
	for _, events := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			sites := chain(t, ringbuf.Rule{})
			o := sites[0]
			o.change("POST", "ticker?key=k", "1")
			for range events {
				o.change("POST", "match?key=score", "2:1")
			}
			const both = "?topic=match&topic=ticker&from=state"
			take := o.watch(both, "")
			o.change("DELETE", "match", "")
			time.Sleep(time.Minute)
			id := regexp.MustCompile(`id: (0\.(\S+~end),\S+)`).FindStringSubmatch(take())
			time.Sleep(2 * endedFor)
			o.change("POST", "ticker?key=k", "2")

			for i, s := range sites {
				began := time.Now()
				text := s.watch(both+"&last_event_id="+id[1], "")()
				page := s.expect(both+"&last_event_id="+id[1], "", 200, `"data":"2"`, id[2])
				s.expect("match?last_event_id="+id[2], "", 200, `"events":[]`, `"ended":true`)
				if status, _ := s.do("GET", "match?last_event_id="+id[2], "", ""); status != 204 {
					t.Errorf("site %d: status %d for the ended topic alone", i, status)
				}
				expectParts(t, text, "event: freshet.end", `"match"`, "data: 2\n", id[2])
				if waited := time.Since(began); waited > 0 || strings.Contains(text+page, "gap") {
					t.Errorf("site %d, after %v: %s\n%s", i, waited, text, page)
				}
			}

			o.change("POST", "match?key=score", "0:0") // the name is in use again
			time.Sleep(time.Second)
			for _, s := range sites {
				s.expect(both+"&last_event_id="+id[1], "", 200, `"data":"0:0"`)
			}
		})
	}
}
