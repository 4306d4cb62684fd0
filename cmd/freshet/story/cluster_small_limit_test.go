package story

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
)

// A relay that has lost the key a takes over a topic and its feed, and then a changes or vanishes.
func TestFeedAtOwnerWithSmallerLimit(t *testing.T) {
	const others = `{"k":"b","n":1},{"k":"c","n":1},{"k":"d","n":1}`
	const all, change = `[{"k":"a","n":1},` + others + `]`, `[{"k":"a","n":2}]`
	stream := func(id int, items string) http.HandlerFunc {
		return streaming(fmt.Sprintf("id: %d\ndata: {\"all\":%s}\n\n", id, items), true)
	}
	document := func(items string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"all":%s}`, items) }
	}
	for name, x := range map[string]struct {
		settings      string
		before, after http.HandlerFunc
		wantsMark     bool
	}{
		"whole values": {"", stream(1, all), stream(2, change), false},
		"patches":      {", updates: merge", stream(1, all), stream(2, change), true},
		"a poll":       {", poll: 1s", document(all), document("[" + others + "]"), true},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				o := newPickyOrigin(t)
				o.treat(x.before, "r1")
				o.treat(x.after, "r2")
				feed := o.feeds(o.settings("sse") + ", each: all" + x.settings)
				s := newClusterStage(t, 1, feed)
				edge := s.join("r3", feed, func(c *config.Config) { c.Cluster.Role = "edge" })
				recordStream(t, edge, "sse")
				time.Sleep(10 * time.Second)
				s.join("r2", feed, func(c *config.Config) { c.Topics.Keys = 2 })
				s.member("r1").leave()
				time.Sleep(20 * time.Second)
				values, isMarked := stateValues(edge, "sse")
				if isMarked != x.wantsMark || !isMarked && values["a"]["n"] != 2.0 {
					t.Errorf("the edge has %v; partial: %v, want %v", values, isMarked, x.wantsMark)
				}
			})
		})
	}
}
