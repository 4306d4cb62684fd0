package access

import (
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDoubtfulResponsesAreLogged(t *testing.T) {
	const fatal = "<br />\n<b>Fatal error</b>: hidden"
	for _, c := range []struct {
		status              int
		header, value, body string
		answer              Answer
		warning             string
	}{
		{200, "Content-Type", "text/html; charset=UTF-8", fatal, Allowed, "HTML page"},
		{200, "Content-Type", "text/html", "ok" + fatal, Allowed, "HTML page"},
		{200, "Content-Type", "application/json", fatal, Allowed, "HTML page"},
		{200, "Content-Type", "text/html", "ok", Allowed, ""},
		{204, "Content-Type", "text/html", "", Allowed, ""},
		{200, "Content-Type", "application/json", `{"name":"<b>"}`, Allowed, ""},
		{403, "Content-Type", "text/html", fatal, Forbidden, ""},
		{301, "Location", "/may-read/?key=hidden", "", NotLoggedIn, "redirected"},
		{308, "Location", "https://www.app.example/may-read", "", NotLoggedIn, "redirected"},
		{307, "Location", "https://app.example/may-read/?topic=t", "", NotLoggedIn, "redirected"},
		{307, "Location", "/login", "", NotLoggedIn, ""},
		{302, "Location", "/login", "<a>Found</a>", NotLoggedIn, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			respond := func(*http.Request) (int, http.Header, string) {
				return c.status, http.Header{c.header: {c.value}}, c.body
			}
			host := Host{Questions: 1, Log: slog.New(slog.NewTextHandler(&log, nil))}
			a := mustNewIn(t, Config{Ask: "https://app.example/may-read?key=hidden", Transport: puppet(respond)}, host)
			for second := range 90 {
				if got := a.wait(t, a.request(Read, strconv.Itoa(second), "")); got.Answer != c.answer {
					t.Fatalf("%+v: got %+v", c, got)
				}
				time.Sleep(time.Second)
			}
			want, got := 0, log.String()
			if c.warning != "" {
				want = 2
			}
			if strings.Count(got, "WARN") != want || !strings.Contains(got, c.warning) || strings.Contains(got, "hidden") {
				t.Errorf("%+v: want %d warnings without secrets, got\n%s", c, want, got)
			}
		})
	}
}
