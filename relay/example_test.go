package relay_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"freshet/cluster"
	"freshet/relay"
	"freshet/ringbuf"
)

// A single relay takes three scores, and gives a new viewer the latest one of each match.
func Example() {
	// A cluster of one keeps the logs. It opens no port.
	node := cluster.New("example", nil)
	node.Alone = true

	// Keys is the size of a topic's state. With 0, from=state would be empty.
	limits := ringbuf.Limits{Events: 4096, Bytes: 1 << 20, Age: 24 * time.Hour, Keys: 1024}
	r, err := relay.New(relay.Config{
		Logs:   node,
		Topics: relay.Topics{Rules: &ringbuf.Rules{Default: ringbuf.Rule{Limits: limits}}},
		Dev:    true, // anybody may publish; beyond loopback, set Access.Publishers instead
	})
	if err != nil {
		log.Fatal(err)
	}
	node.Rings = r.Topics()

	// start runs a part until stop is called. The node stops last, since the relay needs it to drain.
	start := func(run func(context.Context) error) (stop func()) {
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() {
			if err := run(ctx); err != nil {
				log.Fatal(err)
			}
		})
		return func() {
			cancel()
			running.Wait()
		}
	}
	stopNode := start(node.Run)
	defer stopNode()
	<-node.Joined()
	stopRelay := start(r.Run)
	defer stopRelay()
	server := httptest.NewServer(r.Handler()) // or pass a listener as Config.Plain
	defer server.Close()

	publish := func(key, data string) {
		res, err := http.Post(server.URL+"/events/scores?key="+key, "text/plain", strings.NewReader(data))
		if err != nil {
			log.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != http.StatusCreated {
			log.Fatal(res.Status)
		}
	}
	publish("match-1", "0:0")
	publish("match-2", "2:2")
	publish("match-1", "1:0")

	// Without format=json, the response is a stream that continues with live events.
	res, err := http.Get(server.URL + "/events/scores?from=state&format=json")
	if err != nil {
		log.Fatal(err)
	}
	defer res.Body.Close()
	var page struct{ Events []struct{ Key, Data string } }
	if err := json.NewDecoder(res.Body).Decode(&page); err != nil {
		log.Fatal(err)
	}
	for _, event := range page.Events {
		fmt.Println(event.Key, event.Data)
	}
	// Output:
	// match-2 2:2
	// match-1 1:0
}
