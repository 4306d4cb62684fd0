package relay

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"freshet/cluster"
	"freshet/origin/mapping"
	"freshet/relay/access"
	"freshet/relay/internal/replication"
	"freshet/ringbuf"
)

// A small POST's request and buffers take the next one as soon as its handler has returned. These tests have
// work outlast the handler. The race detector and the results show whether it has kept anything.

// impatientLogs let the commits to some topics time out at once. The cluster goes on with them.
type impatientLogs struct{ *cluster.Node }

func impatientFor(ctx context.Context, log string) context.Context {
	if !strings.Contains(log, "late") {
		return ctx
	}
	over, cancel := context.WithTimeout(ctx, 0)
	cancel()
	return over
}

func (l impatientLogs) Commit(ctx context.Context, log, key string, number uint64, events []ringbuf.Entry) (string, uint64, int, error) {
	return l.Node.Commit(impatientFor(ctx, log), log, key, number, events)
}

func (l impatientLogs) CommitBatch(ctx context.Context, batch []ringbuf.Submission) {
	l.Node.CommitBatch(impatientFor(ctx, batch[0].Log), batch)
}

// postOverHTTP1 returns the status of a POST. header are pairs.
func postOverHTTP1(t *testing.T, p protocol, target, body string, header ...string) int {
	req, _ := http.NewRequest("POST", p.url+target, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res, err := p.client.Do(req)
	if err != nil {
		t.Error(err)
		return 0
	}
	defer res.Body.Close()
	_, _ = io.Copy(io.Discard, res.Body)
	return res.StatusCode
}

func TestAClusterKeepsNothingOfAReusedRequest(t *testing.T) {
	const posts = 100
	version, _ := mapping.NewVersion("{v}")
	limits := ringbuf.Limits{Events: posts, Keys: posts, Bytes: 1 << 20}
	log := new(lines)
	s := serveAs(t, "follower", Config{
		LogRequests: 1, Log: slog.New(slog.NewJSONHandler(log, nil)),
		Topics: Topics{Rules: &ringbuf.Rules{
			Default: ringbuf.Rule{Limits: limits},
			List:    []ringbuf.Rule{{Match: "versioned/*", Limits: limits, Version: version, VersionFor: time.Minute}},
		}},
	}, func(n *cluster.Node) Logs { return impatientLogs{n} })

	topics := []string{"plain/a", "plain/late", "versioned/a", "versioned/late"}
	dataOf := func(topic string, i int) string {
		return fmt.Sprintf(`{"v":%d,"of":%q}`, i, strings.Repeat(topic, 1+i%9))
	}
	var publishers sync.WaitGroup
	for n, topic := range topics {
		http1 := s.protocols(t)[0]
		publishers.Go(func() {
			for i := range posts {
				target, trace := fmt.Sprintf("/events/%s?key=k%d&id=e%[2]d", topic, i), fmt.Sprintf("00-%016x%016x-00f067aa0ba902b7-01", n+1, i)
				status := postOverHTTP1(t, http1, target, dataOf(topic, i), "Traceparent", trace)
				if status != http.StatusCreated && !strings.Contains(topic, "late") {
					t.Errorf("POST %s: %d", target, status)
				}
			}
		})
	}
	publishers.Wait()

	for _, topic := range topics {
		eventually(t, topic+" has all events", func() bool { return len(kept(t, s.Relay, topic)) >= posts })
		for i, e := range kept(t, s.Relay, topic) {
			if string(e.Data) != dataOf(topic, i) || e.Key != fmt.Sprint("k", i) {
				t.Fatalf("event %d of %s has the key %s and %s", i, topic, e.Key, e.Data)
			}
		}
	}
	traces, timeouts := map[string]bool{}, 0
	for _, request := range log.take(t) {
		trace := request["trace_id"].(string)
		if topic := topics[trace[15]-'1']; request["path"] != "/events/"+topic {
			t.Errorf("a request to %s was logged as %v", topic, request)
		}
		traces[trace] = true
		if request["status"] == float64(http.StatusServiceUnavailable) {
			timeouts++
		}
	}
	if len(traces) != posts*len(topics) || timeouts == 0 {
		t.Errorf("the log has %d different requests, of which %d timed out", len(traces), timeouts)
	}
}

// A mirror's report is the only POST about which the application is asked.
func TestAQuestionKeepsNothingOfAReusedRequest(t *testing.T) {
	const reports = 20
	var mu sync.Mutex
	asked := map[string]string{}
	application := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		asked[r.Header.Get("Cookie")] = r.Header.Get("Authorization")
	}))
	defer application.Close()
	s := serveRelay(t, Config{Access: access.Config{Ask: application.URL, Publishers: publishers("secret")}})
	http1 := s.protocols(t)[0]
	s.protocols(t)[1].subscribe(t, audiencePath+"?by_key=quotes", "Authorization", "Bearer secret")
	eventually(t, "keys are counted", s.wantedKeys.Counting)

	target := "/events/" + replication.ControlTopic + "?format=" + replication.Format
	for i := range reports {
		status := postOverHTTP1(t, http1, target, `{"mirror":"m"}`, "Cookie", fmt.Sprint("user=", i), "Authorization", fmt.Sprint("Basic ", i))
		if status != http.StatusOK {
			t.Fatalf("report %d: %d", i, status)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	for i := range reports {
		if got := asked[fmt.Sprint("user=", i)]; got != fmt.Sprint("Basic ", i) {
			t.Errorf("question %d has the Authorization %q", i, got)
		}
	}
}
