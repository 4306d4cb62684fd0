package story

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
)

// The manual's recipe pulls a real Socket.IO server, and reports its refusal.
func TestSocketIORecipe(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	if _, err := os.Stat("../testdata/clients/node_modules/socket.io"); err != nil {
		t.Skip("socket.io is not installed; make tools does that")
	}
	address, server := serverCommand(t, "node", "../testdata/clients/socketio.mjs")
	recipe := readRecipe(t, "Socket.IO")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "feeds.yaml")
	if err := os.WriteFile(file, []byte(strings.Replace(recipe, "wss://provider.example", "ws://"+address, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	var feeds []config.Feed
	for _, key := range []string{"k", "wrong"} {
		list, err := config.LoadFeeds(file, []string{"PROVIDER_KEY=" + key})
		if err != nil {
			t.Fatal(err)
		}
		list[0].Topic, list[0].Retry = key, 50*time.Millisecond
		feeds = append(feeds, list[0])
	}
	relay := newClusterStage(t, 1, func(c *config.Config) { c.Feeds = feeds }).member("r1")
	recordStream(t, relay, "k?from=oldest").await("key: A\n" + `data: {"list":"quotes","n":3,"symbol":"A"}`)
	eventually(t, "the refusal", func() (string, bool) { return "", relay.count("freshet_origin_dropped_events_total") >= 2 })
}

// A patchProvider changes one field of one key at a time, and keeps the result in a plain map.
type patchProvider struct {
	mu      sync.Mutex
	random  *rand.Rand
	values  map[string]map[string]any
	patches []string
}

func (p *patchProvider) change() {
	p.mu.Lock()
	defer p.mu.Unlock()
	key, field := fmt.Sprint("k", p.random.IntN(4)), fmt.Sprint("f", p.random.IntN(40))
	var value any = float64(len(p.patches))
	if p.values[key] == nil {
		p.values[key] = map[string]any{"k": key}
	}
	if p.values[key][field] = value; p.random.IntN(5) == 0 {
		value = nil
		delete(p.values[key], field)
	}
	patch, _ := json.Marshal(map[string]any{"k": key, field: value})
	p.patches = append(p.patches, string(patch))
}

// ServeHTTP replays after the id in the query. Without one it begins with each key's whole value.
func (p *patchProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	var text []byte
	p.mu.Lock()
	sent, err := strconv.Atoi(r.FormValue("after"))
	if err != nil {
		sent = len(p.patches)
		whole, _ := json.Marshal(p.values)
		text = fmt.Appendf(nil, "id: %d\nevent: whole\ndata: %s\n\n", sent, whole)
	}
	p.mu.Unlock()
	for ; r.Context().Err() == nil; time.Sleep(10 * time.Millisecond) {
		p.mu.Lock()
		for ; sent < len(p.patches); sent++ {
			text = fmt.Appendf(text, "id: %d\ndata: {\"patch\":%s}\n\n", sent+1, p.patches[sent])
		}
		p.mu.Unlock()
		w.Write(text)
		w.(http.Flusher).Flush()
		text = nil
	}
}

// Merging feeds, with and without replay, end on the provider's values after a partition and after
// their puller is killed.
func TestClusterMergingFeed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		p := &patchProvider{random: rand.New(rand.NewPCG(1, 2)), values: map[string]map[string]any{}}
		for len(p.values) < 4 {
			p.change()
		}
		server := serverFor(t, "127.0.0.1:0", p)
		t.Cleanup(server.Close)
		const program = `transform: 'if $event == "whole" then (.[] | {key: .k, data: .}) else .patch | {key: .k, data: ., merge: true} end'`
		feed := func(topic, settings string) string {
			return fmt.Sprintf("url: %q, retry: 50ms, name: %s, topic: %s, %s", server.URL, ownedByR1(topic), topic, settings)
		}
		topics := []string{"replayed", "restated", "mapped"}
		s := newClusterStage(t, 3, withFeeds(t,
			feed(topics[0], "resume: after, "+program), feed(topics[1], "resume: none, "+program),
			feed(topics[2], `resume: after, each: "*", event_key: "{k}", updates: merge`)))
		pulling := func(want int, names ...string) {
			t.Helper()
			eventually(t, fmt.Sprint(names, " pull"), func() (string, bool) {
				p.change()
				open := 0.0
				for _, name := range names {
					open += s.member(name).count("freshet_origin_open_streams")
				}
				return "", int(open) == want
			})
			for range 50 {
				p.change()
				time.Sleep(2 * time.Millisecond)
			}
		}
		agree := func(names ...string) {
			t.Helper()
			for _, name := range names {
				for _, topic := range topics {
					eventually(t, topic+" at "+name, func() (string, bool) {
						got, partial := stateValues(s.member(name), topic)
						want := maps.Clone(p.values) // only this goroutine changes them
						return fmt.Sprint(got, partial, " want ", want), !partial && reflect.DeepEqual(got, want)
					})
				}
			}
		}
		time.Sleep(homecoming)
		pulling(3, "r1")
		agree("r1", "r2", "r3")
		s.net.Partition([]string{"r1"}, []string{"r2", "r3"})
		pulling(3, "r2", "r3")
		s.net.Heal()
		pulling(3, "r1", "r2", "r3")
		agree("r1", "r2", "r3")
		pulling(3, "r1")
		s.member("r1").kill()
		pulling(3, "r2", "r3")
		agree("r2", "r3")
	})
}

// stateValues returns the decoded values of a topic's state.
func stateValues(at *member, topic string) (values map[string]map[string]any, partial bool) {
	resp, err := at.stage.client.Get(at.url + "/events/" + topic + "?from=state&format=json")
	if err != nil {
		return nil, true
	}
	defer resp.Body.Close()
	var page struct {
		Partial bool
		Events  []struct{ Key, Data string }
	}
	json.NewDecoder(resp.Body).Decode(&page)
	values = map[string]map[string]any{}
	for _, e := range page.Events {
		var value map[string]any
		if json.Unmarshal([]byte(e.Data), &value); e.Key != "" {
			values[e.Key] = value
		}
	}
	return values, page.Partial
}

// BenchmarkFeedTransform compares the relay's CPU time for a transformed and merged event with that for
// a mapped one.
func BenchmarkFeedTransform(b *testing.B) {
	var mapped, merged float64
	for b.Loop() {
		mapped += feedCost(b, 1, "ws", `topic: q, event_key: "{sym}", event: "{ev}"`)
		merged += feedCost(b, 1, "ws", `topic: q, transform: "{key: .sym, event: .ev, data: ., merge: true}"`)
	}
	b.ReportMetric(mapped/float64(b.N)*1e6, "mapped-cpu-us/event")
	b.ReportMetric(merged/mapped, "x-mapped")
	b.ReportMetric(0, "ns/op")
}
