package proxies

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"freshet/cmd/freshet/child"
)

// A relay that refuses requests holds no connections, which must not attract more. A full one passes
// its health check, and nginx checks none.
func TestRefusingRelayGetsOnlyItsTurns(t *testing.T) {
	t.Parallel()
	for name, start := range balancers {
		if start == nil {
			continue
		}
		t.Run(name, func(t *testing.T) {
			serve := func(handler http.HandlerFunc) string {
				server := httptest.NewServer(handler)
				t.Cleanup(server.Close)
				return server.Listener.Addr().String()
			}
			stream := func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				w.Header().Set("X-Accel-Buffering", "no")
				_, _ = io.WriteString(w, ":\n\n")
				w.(http.Flusher).Flush()
				<-r.Context().Done()
			}
			refuse := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }
			ready := serve(func(http.ResponseWriter, *http.Request) {})
			free, err := child.FreeAddresses(1)
			if err != nil {
				t.Fatal(err)
			}
			url := start(t, free[0], []string{serve(stream), serve(refuse), serve(stream)}, []string{ready, ready, ready})

			statuses := map[int]int{}
			for range 30 {
				response, err := client("127.0.0.1").Get(url + "/events/scores")
				if err != nil {
					t.Fatal(err)
				}
				defer response.Body.Close()
				statuses[response.StatusCode]++
			}
			if statuses[http.StatusOK] != 20 {
				t.Errorf("30 viewers got the statuses %v, want 200 for two in three", statuses)
			}
		})
	}
}
