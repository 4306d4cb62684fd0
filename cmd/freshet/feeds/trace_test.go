package feeds

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cmd/freshet/internal/trace"
	"freshet/origin"
)

// A Login redacts only its recent values, but the error of a template's topic is kept for longer.
func TestTraceRedactsTheLoginInAnOldError(t *testing.T) {
	var logins atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/login" {
			fmt.Fprintf(w, `{"token":"%04d-pass-0123456789"}`, logins.Add(1))
			return
		}
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, r.URL.Query().Get("t")+" may not read this")
	}))
	defer provider.Close()
	source := &origin.Source{
		Template: provider.URL + "/{name}?t={login.token}",
		Prefix:   "quotes/",
		Login:    &origin.Login{URL: provider.URL + "/login"},
		MissRate: 1000,
		Sink:     new(templates),
		Health:   func(string, error) {},
	}
	recordMessages(source)
	for i := range 100 {
		if err := source.Follow(t.Context(), fmt.Sprint("quotes/", i), origin.Place{}, false, func() {}); err == nil {
			t.Fatal("the topic was not refused")
		}
	}
	feed := new(configured).completed(trace.Feed{}, source, "quotes/0", trace.Query{Topic: "quotes/0"})
	if !strings.HasSuffix(feed.Error, "[redacted] may not read this") {
		t.Errorf("after %d logins, the error is %q", logins.Load(), feed.Error)
	}
}

func TestTraceHasTheFailureOfSnapshotURL(t *testing.T) {
	play(t, boardFeed(`topic: t, event_key: "{k}"`), func(s *stage) {
		want := func(text string) {
			s.t.Helper()
			got := s.feeds.Trace(trace.Query{Topic: "t", Key: "a"}, "here")[0].SnapshotError
			if !strings.Contains(got, text) || text == "" && got != "" {
				s.t.Errorf("the trace has %q, want %q", got, text)
			}
		}
		s.origin.WantRequest("").Open()
		request := s.WantSnapshotRequest(0)
		want("not responded")
		request.Serve(board("a1"))
		want("snapshot_each")
		s.WantLogged("snapshot_each", true)
		s.WantSnapshotRequest(5 * time.Second).Serve(value("a1"))
		want("")
		s.WantSnapshotRequest(5 * time.Second).Serve("")
		want("") // a recheck explains no missing key
	})
}
