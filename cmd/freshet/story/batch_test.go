package story

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/origin"
	"freshet/origin/sse"
)

// patientClient gives up on a response that has not ended within patience.
func patientClient(t *testing.T) *http.Client {
	client := clientFor(t)
	client.Timeout = patience
	return client
}

// wantNumbers ends a topic, which must have exactly the numbers first, first+step, ... below limit.
func wantNumbers(t *testing.T, relay, topic string, first, step, limit int) {
	t.Helper()
	client := patientClient(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := (&origin.Publisher{Relays: []string{relay}, Client: client}).End(ctx, topic); err != nil {
		t.Fatal(err)
	}
	resp, err := client.Get(relay + "/events/" + sse.EscapeTopic(topic) + "?from=start&control=off")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var got, want []string
	for e, err := range sse.NewReader(resp.Body).All() {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(e.Data))
	}
	for i := first; i < limit; i += step {
		want = append(want, fmt.Sprint(i))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s has %v, want %v", topic, got, want)
	}
}

// The relay that takes a batch dies when some of its topics are committed and others cannot be.
func TestBatchRetriedAcrossAKilledOwner(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const topics, items = 30, 900
		s := newClusterStage(t, 3)
		name := func(i int) string { return fmt.Sprint("feed:", i%topics) }
		post := func(m *member, from, to int) int {
			var body strings.Builder
			for i := from; i < to; i++ {
				fmt.Fprintf(&body, "{\"topic\":%q,\"data\":%d}\n", name(i), i)
			}
			req, _ := http.NewRequestWithContext(t.Context(), "POST", m.url+"/events", strings.NewReader(body.String()))
			req.Header.Set("Idempotency-Key", fmt.Sprint(from))
			resp, err := s.client.Do(req)
			if err != nil {
				return 0
			}
			resp.Body.Close()
			return resp.StatusCode
		}
		if status := post(s.all()[0], 0, topics); status != 201 {
			t.Fatal(status)
		}
		owner, standby := s.owner(name(0))
		third := s.others(owner, standby)[0]
		live, err := patientClient(t).Get(standby.url + "/events/" + name(0) + "?control=off")
		if err != nil {
			t.Fatal(err)
		}
		defer live.Body.Close()

		third.pause()
		go post(owner, topics, items)
		if err := sse.NewReader(live.Body).Read(new(sse.Event)); err != nil {
			t.Fatal(err)
		}
		owner.kill()
		third.resume()
		for deadline := time.Now().Add(patience); ; {
			if status := post(standby, topics, items); status/100 == 2 {
				break
			} else if status != 503 || time.Now().After(deadline) {
				t.Fatal("the retry got", status)
			}
		}
		if status := post(third, topics, items); status != 200 {
			t.Error("one more retry got", status)
		}
		for i := range topics {
			wantNumbers(t, third.url, name(i), i, topics, items)
		}
	})
}

// A template's topic may have the name of a feed's internal log.
func TestTemplateTopicWithAColon(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		provider := serverFor(t, "127.0.0.1:0", http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			fmt.Fprintf(w, "data: %s\n\n", req.URL.Path)
			w.(http.Flusher).Flush()
			<-req.Context().Done()
		}))
		t.Cleanup(provider.Close)
		s := newClusterStage(t, 2, func(c *config.Config) { c.Feeds = []config.Feed{{Template: provider.URL + "/{topic}"}} })
		for _, m := range s.all() {
			resp, err := patientClient(t).Get(m.url + "/events/feed%3Ax?from=oldest&control=off")
			if err != nil {
				t.Fatal(err)
			}
			var e sse.Event
			if err := sse.NewReader(resp.Body).Read(&e); err != nil || string(e.Data) != "/feed:x" {
				t.Errorf("%s: %q, %v", m.name, e.Data, err)
			}
			resp.Body.Close()
		}
	})
}

// Each client publishes 1,000 numbers and two bad items. Its first relay is of a release without
// batches, and every third response of the other is lost.
func TestBatchingPublishers(t *testing.T) {
	t.Parallel()
	relay := startProgram(t, "-dev", "-plain", "127.0.0.1:0", "-admin", "off", "-set", "drain=100ms").URL("plain")
	target, _ := url.Parse(relay)
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(400)
		io.WriteString(w, `{"status":400,"detail":"no topic","field":"topic"}`)
	}))
	defer older.Close()
	script := func(program, file string) func(*testing.T, []string) {
		return func(t *testing.T, relays []string) {
			if _, err := exec.LookPath(program); err != nil {
				t.Skip(err)
			}
			cmd := exec.CommandContext(t.Context(), program, append([]string{"testdata/publisher/" + file}, relays...)...)
			cmd.Env = append(os.Environ(), "PYTHONPATH=../../../origin/publisher", "PYTHONDONTWRITEBYTECODE=1")
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
		}
	}
	for name, publish := range map[string]func(*testing.T, []string){
		"go": publishWithBatcher, "node": script("node", "publish.mjs"), "python": script("python3", "publish.py"),
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			forward := httputil.NewSingleHostReverseProxy(target)
			lossy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				if requests.Add(1)%3 == 0 {
					forward.ServeHTTP(httptest.NewRecorder(), req)
					panic(http.ErrAbortHandler)
				}
				forward.ServeHTTP(w, req)
			}))
			defer lossy.Close()
			publish(t, []string{older.URL, lossy.URL})
			wantNumbers(t, relay, name+"/all", 0, 1, 1000)
			wantNumbers(t, relay, name+"/t:3", 3, 10, 1000)
			wantStateData(t, relay, name+"/state", "0", "1", "2")
			if n := requests.Load(); n < 3 || n > 100 {
				t.Errorf("%d requests", n)
			}
		})
	}
}

func publishWithBatcher(t *testing.T, relays []string) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b := (&origin.Publisher{Relays: relays}).Batcher()
	b.Buffer = 20_000
	must(b.SendItem(ctx, origin.Item{Topics: []string{"go/over"}, End: true}))
	must(b.Flush(ctx))
	must(b.Send(ctx, "go/all", origin.Event{Key: strings.Repeat("k", 300)}))
	must(b.Send(ctx, "go/over", origin.Event{}))
	for i := range 1000 {
		must(b.SendItem(ctx, origin.Item{Topics: []string{fmt.Sprint("go/t:", i%10), "go/all"}, Event: origin.Event{Data: fmt.Append(nil, i)}}))
	}
	refusal, ok := errors.AsType[*origin.PublishError](b.Close(ctx))
	if !ok || refusal.Number != 2 || refusal.Field != "key" || b.Acked() != 1001 {
		t.Errorf("%v; %d items are committed", refusal, b.Acked())
	}
	if b.Send(ctx, "go/all", origin.Event{}) == nil {
		t.Error("a closed Batcher took an event")
	}

	item := func(key, data string) origin.Item {
		return origin.Item{Topics: []string{"go/state"}, Event: origin.Event{Key: key, Data: []byte(data)}}
	}
	b = (&origin.Publisher{Relays: relays}).Batcher()
	must(b.SendItem(ctx, item("old", "old")))
	must(b.SendSnapshot(ctx, []origin.Item{item("0", "0"), item("1", "1")}))
	must(b.SendSnapshot(ctx, []origin.Item{item("0", "0"), item("", "1")}))
	must(b.SendItem(ctx, item("2", "2")))
	if refusal, ok = errors.AsType[*origin.PublishError](b.Close(ctx)); !ok || refusal.Number != 3 || refusal.Field != "key" || b.Acked() != 3 {
		t.Errorf("%v; %d are committed", refusal, b.Acked())
	}

	// Without a working relay, the buffer is bounded.
	stuck := (&origin.Publisher{Relays: relays[:1]}).Batcher()
	stuck.Buffer = 1
	must(stuck.Send(ctx, "t", origin.Event{}))
	cancel()
	for _, err := range []error{stuck.Send(ctx, "t", origin.Event{}), stuck.Close(ctx)} {
		if !errors.Is(err, origin.ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
	}
}
