package feeds

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/internal/feedcheck"
)

// listOf returns the values of some matches after the event n, as a REST URL has them.
func listOf(n, count int) string {
	var items []string
	for i := range count {
		items = append(items, fmt.Sprintf(`{"match":%d,"minute":%d}`, i, n-(n-i)%matches))
	}
	return `{"games":[` + strings.Join(items, ",") + `]}`
}

func TestCheckExaminesTheSnapshotURL(t *testing.T) {
	const feed = scoresFeed + `, resume: none, snapshot_url: "/all?key=sesame-4711", snapshot_each: games, max_message: 1MiB, ` +
		`headers: {Authorization: "Bearer sesame-0815"}`
	type respond func(w http.ResponseWriter, r *http.Request, newest int)
	text := func(body string) respond {
		return func(w http.ResponseWriter, _ *http.Request, _ int) { io.WriteString(w, body) }
	}
	after := func(wait time.Duration, header ...string) respond {
		return func(w http.ResponseWriter, r *http.Request, newest int) {
			if len(header) > 0 {
				w.Header().Set(header[0], header[1])
			}
			select {
			case <-time.After(wait):
				io.WriteString(w, listOf(newest, matches+2))
			case <-r.Context().Done():
			}
		}
	}
	for name, c := range map[string]struct {
		respond    respond
		want, text string
	}{
		"correct":      {after(0), "current values ok, snapshot_url ok, snapshot keys ok, snapshot cache ok", "7 items"},
		"slow":         {after(3 * time.Second), "snapshot_url warning, snapshot keys ok", "waits 2s"},
		"hanging":      {after(time.Hour), "snapshot_url warning", "within 10s"},
		"Age":          {after(0, "Age", "12"), "snapshot cache warning", "Age: 12"},
		"hit":          {after(0, "X-Cache", "TCP_HIT"), "snapshot cache warning", "X-Cache: HIT"},
		"miss":         {after(0, "X-Cache", "Miss from cloudfront"), "snapshot cache ok", ""},
		"hidden cache": {text(listOf(100, matches)), "snapshot keys ok, snapshot cache warning", "seems cached"},
		"empty list":   {text(`{"games":[]}`), "snapshot keys warning", "is empty"},
		"empty body":   {text(""), "snapshot_url warning", ""},
		"HTML":         {text("<html>sesame-0815</html>"), "snapshot_url warning", ""},
		"other keys":   {text(`{"games":[{"match":"sesame-4711"}]}`), "snapshot keys warning", "do not match"},
		"no keys":      {text(`{"games":[{"id":1}]}`), "snapshot_url warning", "no item could be mapped"},
		"one bad item": {text(`{"games":[{"id":1},{"match":77}]}`), "snapshot keys warning", "drops 1 item"},
		"first page": {func(w http.ResponseWriter, _ *http.Request, newest int) { io.WriteString(w, listOf(newest, matches-1)) },
			"snapshot keys warning", `lacks 1 of the stream's 5 keys, such as "4" in scores`},
		"failing": {func(w http.ResponseWriter, r *http.Request, _ int) {
			http.Error(w, r.URL.RawQuery+" "+r.Header.Get("Authorization"), http.StatusInternalServerError)
		}, "snapshot_url warning", "500"},
		"endless": {func(w http.ResponseWriter, _ *http.Request, _ int) {
			for err := error(nil); err == nil; {
				_, err = io.WriteString(w, strings.Repeat(" ", 64<<10))
			}
		}, "snapshot_url warning", "max_message"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				origin := &scoreboard{id: hashes}
				origin.start()
				routes := http.NewServeMux()
				routes.Handle("/", origin)
				routes.HandleFunc("/all", func(w http.ResponseWriter, r *http.Request) {
					if r.Header.Get("Authorization") != "Bearer sesame-0815" || r.Header.Get("Cache-Control") != "no-cache" {
						t.Errorf("the request is not the feed's: %v", r.Header)
					}
					c.respond(w, r, origin.newest())
				})
				report := fmt.Sprint(wantReport(t, feed, inProcess{routes}, strings.Split(c.want, ", ")...))
				if !strings.Contains(report, c.text) || strings.Contains(report, "sesame") {
					t.Errorf("want %q, and no secret", c.text)
				}
			})
		})
	}
}

func TestCheckWarnsOfAMarkThatMayNeverClear(t *testing.T) {
	const stream = `url: "http://o/", topic: scores, resume: none, `
	for feed, want := range map[string]string{ // the setting in the advice; "" = no warning
		stream + `event_key: "{match}"`:                                                  "Set snapshot_url",
		stream + `transform: '{key: "a", data: .}'`:                                      "Set snapshot_url",
		`template: "http://o/{name}", prefix: live/, resume: none, event_key: "{match}"`: "set snapshot.",
		stream + `event_key: "{match}", snapshot: all`:                                   "",
		stream + `transform: '{snapshot: true}, {key: "a", data: .}'`:                    "",
		stream + `event_timeout: 5m`:                                                     "",
	} {
		synctest.Test(t, func(t *testing.T) {
			report, err := checkFeed(t, feed, inProcess{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				io.WriteString(w, "event: all\n"+scoreOf(1))
				<-r.Context().Done()
			})})
			var got feedcheck.Finding
			for _, f := range report {
				if f.Subject == "marks" {
					got = f
				}
			}
			if err != nil || !strings.Contains(got.Advice, want) || want == "" && got.Advice != "" {
				t.Errorf("%s: %v, %v; want the advice %q", feed, got, err, want)
			}
		})
	}
}
