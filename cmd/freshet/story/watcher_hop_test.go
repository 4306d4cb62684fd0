package story

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// A hopper gets streams from a relay that takes longer to answer than the hopper means to stay.
func TestHopperBacksOff(t *testing.T) {
	t.Parallel()
	const hop = 120 * time.Millisecond
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		time.Sleep(2 * hop)
		fmt.Fprint(w, "event: freshet.open\ndata:\nid: 1\n\n")
		w.(http.Flusher).Flush()
		<-req.Context().Done()
	}))
	t.Cleanup(slow.Close)
	w := watch(t, "hopper", "match", manner{}, func() string { return slow.URL }, func(w *watcher) { w.hop = hop })
	eventually(t, "two streams", func() (string, bool) {
		w.mu.Lock()
		defer w.mu.Unlock()
		return fmt.Sprint(w.opened), w.opened >= 2
	})
}
