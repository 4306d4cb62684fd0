package story

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
)

// newFrozenTemplateStage starts three relays with a template whose origin sends only the first text.
func newFrozenTemplateStage(t *testing.T, first string) *clusterStage {
	origin := serverFor(t, ":0", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		if r.Header.Get("Last-Event-ID") == "" {
			fmt.Fprint(w, first)
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(origin.Close)
	return newClusterStage(t, 3, func(c *config.Config) {
		c.Feeds = []config.Feed{{
			Template: origin.URL + "/{topic}", Prefix: "live/", MissFor: time.Minute, MissRate: 50, MaxPulls: 10,
			Retry: time.Second, Idle: time.Hour, MaxEvent: 1 << 18, EventTimeout: 40 * time.Second,
		}}
	})
}

// watchLive gives the topic live/x a viewer at this relay.
func (m *member) watchLive(t *testing.T) {
	response, err := m.stage.client.Get(m.url + "/events/live/x")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { response.Body.Close() })
}

func TestClusterTemplateMarksItsFirstResponse(t *testing.T) {
	for name, first := range map[string]string{"after an event": "id: 1\ndata: 0:0\n\n", "without any event": ""} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := newFrozenTemplateStage(t, first)
				wantMark := func(m *member, where string) {
					t.Helper()
					page := m.exchange("GET", "/events/live/x?format=json&from=state", "")
					if !strings.Contains(page, `"status":"down"`) {
						t.Errorf("%s, the mark is missing in %s", where, page)
					}
				}
				order := s.ranked("live/x")
				order[0].watchLive(t)
				time.Sleep(55 * time.Second)
				order[0].kill()
				time.Sleep(30 * time.Second)
				wantMark(order[2], "at a relay that does not own the topic")

				order[2].watchLive(t)
				wantMark(s.join("late", order[0].set...), "at a relay that has just joined")
			})
		})
	}
}

// A topic's only viewer is at its owner, which is killed. So only the record tells the successor
// for how long the topic was watched.
func TestClusterTemplateSilenceOutlastsItsOwner(t *testing.T) {
	for name, c := range map[string]struct {
		watched, rest time.Duration
	}{
		"quiet":  {21 * time.Second, 20 * time.Second},
		"frozen": {55 * time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := newFrozenTemplateStage(t, "id: 1\ndata: 0:0\n\n")
				order := s.ranked("live/x")
				order[0].watchLive(t)
				time.Sleep(c.watched)
				order[0].kill()
				time.Sleep(30 * time.Second)

				wantDown := func(after time.Duration, want bool) {
					t.Helper()
					time.Sleep(after)
					page := order[2].exchange("GET", "/events/live/x?format=json&from=state", "")
					if strings.Contains(page, `"status":"down"`) != want {
						t.Fatalf("want down: %v, in %s", want, page)
					}
				}
				order[2].watchLive(t)
				if c.rest > 0 {
					wantDown(c.rest+8*time.Second, false) // viewers are told after ten seconds
				}
				wantDown(3*time.Second, true)
			})
		})
	}
}
