package relay

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

func TestAdmin(t *testing.T) {
	var ready error
	r := newTestRelay(t, Config{
		Ready:      func() error { return ready },
		AdminHosts: []string{"relay.example"},
		AdminPages: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, "more") }),
	})
	get := func(host, path string) *httptest.ResponseRecorder {
		req := httptest.NewRequest("GET", path, nil)
		req.Host = host
		w := httptest.NewRecorder()
		r.Admin().ServeHTTP(w, req)
		return w
	}
	for _, c := range []struct {
		host, path string
		status     int
		says       string
	}{
		{"127.0.0.1:8081", "/healthz", 200, "ok"},
		{"localhost", "/readyz", 200, "ready"},
		{"relay-1:8081", "/metrics", 200, "freshet_relay_subscribers 0"},
		{"[::1]:8081", "/debug/pprof/", 200, "goroutine"},
		{"10.1.2.3:8081", "/debug/pprof/cmdline", 200, ""},
		{"relay.example:8081", "/healthz", 200, "ok"},
		{"relay.example.:8081", "/healthz", 200, "ok"},
		{"localhost", "/cluster", 200, "more"},
		{"evil.example:8081", "/healthz", 421, "evil.example"},
		{"evil.example:8081", "/debug/pprof/", 421, ""},
		{"evil.example", "/cluster", 421, ""},
		{"127.0.0.1.evil.example", "/metrics", 421, ""},
	} {
		if w := get(c.host, c.path); w.Code != c.status || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%s%s: %d %.200s", c.host, c.path, w.Code, w.Body)
		}
	}
	ready = errors.New("not yet")
	if w := get("localhost", "/readyz"); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "not yet") {
		t.Errorf("not ready: %d %s", w.Code, w.Body)
	}
	if w := get("localhost", "/healthz"); w.Code != http.StatusOK {
		t.Errorf("not ready is not ill: %d", w.Code)
	}
	ready = nil
	r.beginDrain()
	if w := get("localhost", "/readyz"); w.Code != http.StatusServiceUnavailable {
		t.Errorf("draining: %d", w.Code)
	}
}

// Whoever may ask for profiles is not shown what the relay was started with, and a page of another site starts none.
func TestProfilesHideArguments(t *testing.T) {
	r := newTestRelay(t, Config{})
	get := func(path string, header ...string) *httptest.ResponseRecorder {
		req := httptest.NewRequest("GET", path, nil)
		req.Host = "127.0.0.1:8081"
		for i := 0; i < len(header); i += 2 {
			req.Header.Set(header[i], header[i+1])
		}
		w := httptest.NewRecorder()
		r.Admin().ServeHTTP(w, req)
		return w
	}
	if shown := get("/debug/pprof/cmdline").Body.String(); shown != os.Args[0] {
		t.Errorf("the command line is shown: %q", shown)
	}
	for _, path := range []string{"/debug/pprof/profile?seconds=1", "/debug/pprof/trace?seconds=1", "/debug/pprof/heap?gc=1"} {
		for _, header := range [][]string{
			{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "no-cors"},
			{"Sec-Fetch-Site", "same-site"},
			{"Origin", "https://other.example"},
		} {
			if w := get(path, header...); w.Code != http.StatusForbidden {
				t.Errorf("%s with %q: %d, want 403", path, header, w.Code)
			}
		}
	}
	if w := get("/debug/pprof/heap", "Sec-Fetch-Site", "same-origin"); w.Code != http.StatusOK {
		t.Errorf("from the relay's own page: %d", w.Code)
	}
}

type hungLogs struct{ Logs }

func (hungLogs) CheckAlive() error { return errors.New("hung") }

func TestHungLogsFailBothHealthChecks(t *testing.T) {
	r := newTestRelay(t, Config{})
	r.logs.watched = optionalsOf(hungLogs{r.config.Logs}).watched
	for _, path := range []string{"/healthz", "/readyz"} {
		w := httptest.NewRecorder()
		r.Admin().ServeHTTP(w, httptest.NewRequest("GET", "http://localhost"+path, nil))
		if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "hung") {
			t.Errorf("%s: %d %s, want 503 and the reason", path, w.Code, w.Body)
		}
	}
}
