package story

import (
	"bufio"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// Any relay says how many subscribers a topic has over the cluster, to operators and to publishers.
func TestClusterStoryAudience(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := newClusterStage(t, 2)
		s.subscribers("scores", s.members)
		here, there := s.members[0], s.members[1]
		p := post(t, "p1", "scores", 0, 1, here.first)
		p.awaitAcked(1)
		total := 2 * len(manners)
		eventually(t, "freshet cluster topic counts the subscribers", func() (string, bool) { // a relay that takes a second to answer is left out
			status, _ := there.topic("scores")
			return fmt.Sprint(status.Subscribers), status.Subscribers == total
		})

		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, there.url+"/events/freshet/audience", nil)
		resp, err := s.client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		lines := make(chan string, 100)
		go func() {
			// Only the reader closes. From Go 1.27, a Close during a Read waits for a mutex, which stops virtual time.
			defer resp.Body.Close()
			defer close(lines)
			for text := bufio.NewScanner(resp.Body); text.Scan(); {
				if data, ok := strings.CutPrefix(text.Text(), "data: "); ok {
					lines <- data
				}
			}
		}()
		expect := func(topic string, subscribers int) {
			t.Helper()
			want := fmt.Sprintf(`{"topic":%q,"subscribers":%d}`, topic, subscribers)
			late := time.After(patience)
			for got := []string{}; !slices.Contains(got, want); {
				select {
				case line := <-lines:
					got = append(got, line)
				case <-late:
					t.Fatalf("got %q, want %s", got, want)
				}
			}
		}
		expect("scores", total)
		guest := watch(t, "guest", "another", manners[0], here.at)
		expect("another", 1)
		guest.leave()
		expect("another", 0)
	})
}
