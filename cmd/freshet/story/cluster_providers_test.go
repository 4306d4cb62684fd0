package story

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"freshet/cluster/agree"
	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/config"
	"freshet/origin/sse"
)

// A recording is the text of one stream.
type recording struct {
	*child.Transcript
	t *testing.T
}

func recordStream(t *testing.T, at *member, topic string) recording {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), "GET", at.url+"/events/"+topic, nil)
	resp, err := at.stage.client.Do(req)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	r := recording{child.NewTranscript(), t}
	go func() {
		defer resp.Body.Close()
		io.Copy(r, resp.Body)
	}()
	return r
}

func (r recording) await(text string) {
	r.t.Helper()
	if err := r.Await(regexp.QuoteMeta(text), patience); err != nil {
		r.t.Fatal(err)
	}
}

func (r recording) awaitMore(events int) {
	r.t.Helper()
	want := strings.Count(r.String(), `"n":`) + events
	eventually(r.t, "more events", func() (string, bool) { return r.String(), strings.Count(r.String(), `"n":`) >= want })
}

// ownedByR1 returns a name for a feed that r1 pulls, of r1 to r3.
func ownedByR1(stem string) string {
	members := []agree.Member{{Name: "r1", State: agree.Ready}, {Name: "r2", State: agree.Ready}, {Name: "r3", State: agree.Ready}}
	for agree.Order("feed:"+stem, members)[0].Name != "r1" {
		stem += "x"
	}
	return stem
}

// The relay that pulls a mapped feed of each transport is killed.
func TestClusterProviderFailover(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	transports := []struct {
		name    string
		start   provider
		replays bool
	}{
		{"sse", httpProvider("sse", "format: sse, resume: after"), true},
		{"json", httpProvider("json", "format: json"), false},
		{"poll", httpProvider("poll", "poll: 50ms"), false},
		{"websocket", webSocketProvider, false},
		{"stream", redisProvider("stream=s", "XADD", "s", "*", "data"), true},
		{"pubsub", redisProvider("channel=c:*", "PUBLISH", "c:1"), false},
		{"nats", natsProvider, true},
	}
	var feeds []string
	var killed atomic.Bool
	for _, tr := range transports {
		settings, send := tr.start(t)
		feeds = append(feeds, fmt.Sprintf(`%s, name: %s, retry: 50ms, topic: "%s/{t}", event_key: "{t}"`, settings, ownedByR1(tr.name), tr.name))
		var sending sync.WaitGroup
		t.Cleanup(sending.Wait)
		sending.Go(func() {
			for n := 0; t.Context().Err() == nil; n += 2 {
				early := `,{"t":"early"}`
				if killed.Load() {
					early = ""
				}
				send(fmt.Sprintf(`[{"t":"a","n":%d},{"t":"a","n":%d},{"t":"same"}%s]`, n, n+1, early))
				time.Sleep(40 * time.Millisecond)
			}
		})
	}
	s := newStageFromR1(t, withFeeds(t, feeds...))
	puller, edge := s.member("r1"), s.member("r2")
	eventually(t, "r1 pulls all", func() (string, bool) { return "", int(puller.count("freshet_feeds_pulled")) == len(feeds) })
	for _, tr := range transports { // a feed that has moved to r1 before its first id begins with a gap
		recordStream(t, edge, tr.name+"/a").awaitMore(1)
	}
	var streams []recording
	for _, tr := range transports {
		streams = append(streams, recordStream(t, edge, tr.name+"/a"))
	}
	for _, r := range streams {
		r.awaitMore(10)
	}
	same, vanishing, quiet := recordStream(t, edge, "poll/same"), recordStream(t, edge, "poll/early"), recordStream(t, edge, "pubsub/early")
	puller.kill()
	killed.Store(true)
	began := time.Now()
	vanishing.await("remove: true")
	quiet.await(sse.TypeGap)
	eventually(t, "the others pull", func() (string, bool) {
		return "", int(edge.count("freshet_feeds_pulled")+s.member("r3").count("freshet_feeds_pulled")) == len(feeds)
	})
	t.Logf("all feeds are pulled again after %v", time.Since(began))

	for i, tr := range transports {
		streams[i].awaitMore(10)
		last, gap := -1, false
		for e := range sse.NewReader(strings.NewReader(streams[i].String())).All() {
			var n int
			if _, err := fmt.Sscanf(string(e.Data), `{"t":"a","n":%d}`, &n); err != nil {
				gap = gap || e.Type == sse.TypeGap
				continue
			}
			polled := tr.name == "poll"
			if n <= last || gap && (tr.replays || polled) || last >= 0 && n > last+1 && !gap && !polled {
				t.Errorf("%s: %d follows %d; gap: %v", tr.name, n, last, gap)
			}
			last, gap = n, false
		}
	}
	if strings.Contains(same.String(), `{"t":"same"}`) {
		t.Errorf("the successor published an unchanged item:\n%s", same)
	}
}

// A provider without ids allows one connection, so one side of a partition gets nothing. Each side
// owns some of the topics.
func TestClusterProviderPartition(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		messages := make(chan string, 2)
		var connected sync.Mutex
		server := serverFor(t, "127.0.0.1:0", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !connected.TryLock() {
				w.WriteHeader(http.StatusConflict)
				return
			}
			defer connected.Unlock()
			for r.Context().Err() == nil {
				w.(http.Flusher).Flush()
				select {
				case message := <-messages:
					fmt.Fprint(w, message)
				case <-r.Context().Done():
				}
			}
		}))
		t.Cleanup(server.Close)
		topics, name := []string{"a", "b", "c", "d"}, ownedByR1("prices")
		s := newStageFromR1(t, withFeeds(t, fmt.Sprintf(`name: %s, url: %q, format: json, retry: 50ms, topic: [a, b, c, d], event_key: k`, name, server.URL)))
		eventually(t, "r1 pulls", func() (string, bool) { return "", s.member("r1").count("freshet_origin_open_streams") == 1 })
		messages <- `{"n":1}`
		var near, far []recording
		for _, topic := range topics {
			near = append(near, recordStream(t, s.member("r1"), topic+"?from=state"))
			far = append(far, recordStream(t, s.member("r2"), topic+"?from=state"))
			far[len(far)-1].await(`{"n":1}`)
		}
		s.net.Partition([]string{"r1"}, []string{"r2", "r3"})
		messages <- `{"n":2}`
		for i, topic := range topics {
			near[i].await(`{"n":2}`)
			s.ownerAmong(topic, s.others(s.member("r1")))
		}
		s.net.Heal()
		for i, topic := range topics {
			far[i].await(`{"n":2}`)
			recordStream(t, s.member("r3"), topic+"?from=state").await(`{"n":2}`)
		}
	})
}

// Outages reach an edge that has no feeds: a refused login, a feed that all hubs lack, and the
// edge's own isolation.
func TestClusterSourceStatus(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	inVirtualTime(t, func(t *testing.T) {
		var allowed atomic.Bool
		server := serverFor(t, "127.0.0.1:0", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !allowed.Load() {
				w.WriteHeader(http.StatusUnauthorized)
			}
			fmt.Fprint(w, `{"s":1}`)
		}))
		t.Cleanup(server.Close)
		// A poll holds its topic for a moment, which owner and standby tell each other. So polls are rarer than heartbeats.
		both := withFeeds(t, fmt.Sprintf(`url: %q, poll: 500ms, topic: "p/{s}"`, server.URL),
			fmt.Sprintf(`url: %q, poll: 500ms, topic: lacked, name: %s`, server.URL, ownedByR1("lacked")))
		s := newClusterStage(t, 4, both, func(c *config.Config) {
			switch c.Cluster.Name {
			case "r1", "r2":
				c.Feeds, c.Cluster.Role = c.Feeds[:1], "hub"
			case "r3", "r4":
				c.Feeds, c.Cluster.Role = nil, "edge"
			}
		})
		noHub := s.join("r5", both)
		const down, up = `"status":"down"`, `"status":"up"`
		edge := s.member("r3")
		refused, lacked, healthy := recordStream(t, edge, "p/1"), recordStream(t, edge, "lacked"), recordStream(t, edge, "other")
		isolated := recordStream(t, s.member("r4"), "other")
		s.net.Partition([]string{"r1", "r2", "r3", "r5"}, []string{"r4"})
		refused.await(down)
		recordStream(t, edge, "p/2").await(down)
		isolated.await(down)
		allowed.Store(true)
		s.net.Heal()
		refused.await(up)
		isolated.await(up)
		lacked.await(down)
		if strings.Contains(healthy.String(), down) {
			t.Errorf("a topic without a feed is down:\n%s", healthy)
		}
		unconfigured := func(want float64) {
			eventually(t, "the gauge", func() (string, bool) { return "", s.member("r1").count("freshet_feeds_unconfigured") == want })
		}
		unconfigured(1)
		noHub.leave() // now no relay has the feed
		unconfigured(0)
	})
}

// A WebSocket template names its topic in a message, behind a redirect that must not get the headers.
func TestClusterWebSocketTemplate(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		echo := serverFor(t, "127.0.0.1:0", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c, err := websocket.Accept(w, r, nil)
			if err != nil || strings.Contains(fmt.Sprint(r.Header), "hidden") {
				t.Errorf("handshake with %v: %v", r.Header, err)
				return
			}
			defer c.CloseNow()
			for {
				kind, message, err := c.Read(t.Context())
				if err != nil || c.Write(t.Context(), kind, message) != nil {
					return
				}
			}
		}))
		t.Cleanup(echo.Close)
		front := serverFor(t, "127.0.0.1:0", http.RedirectHandler(echo.URL, http.StatusTemporaryRedirect))
		t.Cleanup(front.Close)
		s := newClusterStage(t, 2, withFeeds(t, fmt.Sprintf(
			`template: "ws://%s/?key=hidden", headers: {X-Key: hidden}, redirects: "%s", prefix: q/, send: '{"s":"{name}"}', event_key: "{s}"`,
			front.Listener.Addr(), echo.Listener.Addr())))
		for _, m := range s.all() {
			recordStream(t, m, "q/BTC:USD?from=state").await("key: BTC:USD\n" + `data: {"s":"BTC:USD"}`)
		}
	})
}
