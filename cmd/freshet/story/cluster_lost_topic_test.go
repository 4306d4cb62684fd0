package story

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/cmd/freshet/config"
	"freshet/origin/sse"
)

// placedAt returns a name whose log has this owner and standby, of r1 to r5.
func placedAt(owner, standby, logPrefix, stem string) string {
	var members []agree.Member
	for i := range 5 {
		members = append(members, agree.Member{Name: fmt.Sprint("r", i+1), State: agree.Ready})
	}
	for i := 0; ; i++ {
		name := fmt.Sprint(stem, i)
		if order := agree.Order(logPrefix+name, members); order[0].Name == owner && order[1].Name == standby {
			return name
		}
	}
}

// A topic's owner and standby die with a value that no other relay has. The feed's cursor survives elsewhere, so
// the origin does not send the value again. Only one of their disks can bring it back.
func TestClusterFeedAheadOfItsTopic(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		messages := make(chan string)
		origin := serverFor(t, "127.0.0.1:0", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			for r.Context().Err() == nil {
				w.(http.Flusher).Flush()
				select {
				case message := <-messages:
					fmt.Fprint(w, message)
				case <-time.After(10 * time.Second):
					fmt.Fprint(w, ":\n")
				case <-r.Context().Done():
				}
			}
		}))
		t.Cleanup(origin.Close)
		topic, name := placedAt("r1", "r2", "", "match"), placedAt("r3", "r4", "feed:", "scores")
		feed := withFeeds(t, fmt.Sprintf("name: %s, url: %q, topic: %s", name, origin.URL, topic))
		disks := t.TempDir()
		s := newClusterStage(t, 5, feed, func(c *config.Config) { c.History.Dir = filepath.Join(disks, c.Cluster.Name) })
		time.Sleep(5 * time.Second) // the feed comes to the relay that ranks first
		messages <- "id: 1\nkey: score\ndata: 0:0\n\n"
		viewer := recordStream(t, s.member("r5"), topic+"?from=state")
		viewer.await("data: 0:0")
		time.Sleep(2 * time.Minute) // after the gap of its move, the feed's relay has read the topic, and holds a copy for a while
		owner, standby := s.owner(topic)
		gapsBefore := strings.Count(viewer.String(), sse.TypeGap)

		s.net.Delay([]string{owner.name}, []string{"r5"}, 600*time.Millisecond, 0)
		messages <- "id: 2\nkey: score\ndata: 1:0\n\n"
		time.Sleep(400 * time.Millisecond)
		s.net.Partition([]string{owner.name, standby.name}, names(s.others(owner, standby)))
		owner.kill()
		standby.kill()
		messages <- "id: 3\nkey: minute\ndata: 12\n\n"
		viewer.await("key: minute")
		if strings.Contains(viewer.String(), "data: 1:0") {
			t.Fatalf("the goal was to die with its relays, but the viewer has it:\n%s", viewer)
		}

		s.net.Heal()
		time.Sleep(10 * time.Second) // the killed relay releases its disk
		standby.restart()
		viewer.await("data: 1:0")
		recordStream(t, s.member("r4"), topic+"?from=state").await("data: 1:0")
		if strings.Count(viewer.String(), sse.TypeGap) > gapsBefore {
			t.Errorf("nothing is lost, but the viewer got a gap:\n%s", viewer)
		}
	})
}
