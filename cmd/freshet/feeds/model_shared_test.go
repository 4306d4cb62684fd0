package feeds

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/sse"
	"freshet/relay"
)

// Two feeds write to one topic, each with its own symbols and snapshots, while connections break, symbols
// come and go, and the relay fails over. No symbol is ever missing, and each is right or marked. One that
// has vanished is removed, or after a failover at least marked.
func TestModelOfSharedTopic(t *testing.T) {
	const (
		mapped  = `each: rows, snapshot: reset, `
		program = `transform: '(.rows[] | {topic: "m/0", key: .k, data: .}), (select($event == "reset") | {snapshot: true})'`
	)
	for _, c := range []struct {
		name, settings string
		knowsKeys      bool // a successor can tell its keys from the other feed's
	}{
		{"merge", mapped + `topic: m/0, event_key: "{k}", updates: merge`, false},
		{"without updates", mapped + `topic: m/0, event_key: "{k}"`, false},
		{"without ids", mapped + `topic: m/0, event_key: "{k}", updates: replace, resume: none`, false},
		{"key prefixes", mapped + `topic: m/0, event_key: "NAME:{k}", updates: replace`, true},
		{"transform", `topic: m/0, ` + program, false},
		{"topic prefix", `prefix: m/, ` + program, false},
		{"poll", `each: rows, topic: m/0, event_key: "{k}", poll: 1s`, false},
	} {
		for seed := range *modelSeeds {
			t.Run(fmt.Sprint(c.name, " ", seed), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { newSharedModel(t, c.settings, c.knowsKeys, seed).play() })
			})
		}
	}
}

type symbol struct {
	Name    string `json:"k"`
	Version int    `json:"v"`
}

// A splitProvider serves the symbols of each feed at a path of their own. A stream begins with a snapshot.
type splitProvider struct {
	polled     bool
	neverEmpty bool // below a prefix, a snapshot without items names no topic

	mu      sync.Mutex
	symbols map[string]map[string]int // by feed, the version of each
	streams map[string]*io.PipeWriter // by feed
	clock   int                       // gives versions and ids
}

// message returns an event with some symbols of a feed. The caller holds mu.
func (p *splitProvider) message(feed, kind string, names ...string) string {
	rows := []symbol{}
	for _, name := range names {
		rows = append(rows, symbol{name, p.symbols[feed][name]})
	}
	data, _ := json.Marshal(map[string]any{"rows": rows})
	if p.polled {
		return string(data)
	}
	p.clock++
	return fmt.Sprintf("id: %s%d\nevent: %s\ndata: %s\n\n", feed, p.clock, kind, data)
}

func (p *splitProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	feed := r.URL.Path[1:]
	var body io.Reader = strings.NewReader(p.message(feed, "reset", slices.Sorted(maps.Keys(p.symbols[feed]))...))
	if !p.polled {
		changes, w := io.Pipe()
		body, p.streams[feed] = io.MultiReader(body, changes), w
		go func() {
			<-r.Context().Done()
			w.Close()
		}()
	}
	return &http.Response{StatusCode: 200, Header: http.Header{"Content-Type": {"text/event-stream"}}, Body: io.NopCloser(body)}, nil
}

func (p *splitProvider) update(feed, name string) {
	p.mu.Lock()
	p.clock++
	p.symbols[feed][name] = p.clock
	message, stream := p.message(feed, "change", name), p.streams[feed]
	p.mu.Unlock()
	if stream != nil {
		io.WriteString(stream, message)
	}
}

// drop removes a symbol, which only the next snapshot tells.
func (p *splitProvider) drop(feed, name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.symbols[feed]) > 1 || !p.neverEmpty {
		delete(p.symbols[feed], name)
	}
}

func (p *splitProvider) disconnect(feed string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if stream := p.streams[feed]; stream != nil {
		stream.CloseWithError(io.ErrUnexpectedEOF)
	}
}

type sharedModel struct {
	*stage
	provider  *splitProvider
	random    *rand.Rand
	knowsKeys bool
	orphans   map[string]bool // symbols that vanished during a failover
	story     []string
}

func newSharedModel(t *testing.T, settings string, knowsKeys bool, seed uint64) *sharedModel {
	m := &sharedModel{random: rand.New(rand.NewPCG(seed, uint64(len(settings)))), knowsKeys: knowsKeys, orphans: map[string]bool{}}
	m.provider = &splitProvider{
		polled:     strings.Contains(settings, "poll"),
		neverEmpty: strings.HasPrefix(settings, "prefix"),
		symbols:    map[string]map[string]int{"a": {"a0": 0, "a1": 0}, "b": {"b0": 0, "b1": 0}},
		streams:    map[string]*io.PipeWriter{},
	}
	feeds := "feeds:\n"
	for _, name := range []string{"a", "b"} {
		feeds += strings.ReplaceAll(`- {name: NAME, url: "http://o/NAME", retry: 10ms, idle_timeout: 1h, `+settings+"}\n", "NAME", name)
	}
	m.stage = newStage(t, feeds, m.provider, relay.Config{})
	return m
}

func (m *sharedModel) play() {
	m.check()
	for step := 0; step < 60 && !m.t.Failed(); step++ {
		feed := []string{"a", "b"}[m.random.IntN(2)]
		name := fmt.Sprint(feed, m.random.IntN(4))
		action := []string{"update", "update", "update", "drop", "failover"}[m.random.IntN(5)]
		m.story = append(m.story, action+" "+name)
		switch action {
		case "update":
			m.provider.update(feed, name)
			delete(m.orphans, name)
		case "drop":
			m.provider.drop(feed, name)
			m.provider.disconnect(feed)
		case "failover":
			m.feeds.ownershipChanged(feedLog+feed, false, 0)
			time.Sleep(time.Second)
			m.provider.drop(feed, name)
			m.orphans[name] = !m.knowsKeys
			m.feeds.ownershipChanged(feedLog+feed, true, 1<<62+uint64(step))
		}
		m.check()
	}
	if m.t.Failed() {
		m.t.Log(strings.Join(m.story, ", "))
	}
}

func (m *sharedModel) check() {
	time.Sleep(15 * time.Second)
	synctest.Wait()
	m.provider.mu.Lock()
	want := maps.Clone(m.provider.symbols["a"])
	maps.Copy(want, m.provider.symbols["b"])
	m.provider.mu.Unlock()
	for _, e := range (&model{stage: m.stage}).state("0").Events {
		var got symbol
		if json.Unmarshal([]byte(e.Data), &got) != nil { // an empty snapshot
			continue
		}
		version, exists := want[got.Name]
		delete(want, got.Name)
		switch {
		case exists && got.Version != version:
			m.t.Errorf("%s is %d, not %d", got.Name, got.Version, version)
		case !exists && !m.orphans[got.Name]:
			m.t.Errorf("%s has vanished, and was not removed", got.Name)
		case !exists && !m.isMarked(got.Name):
			m.t.Errorf("%s has vanished, and is not marked", got.Name)
		}
	}
	if len(want) > 0 {
		m.t.Errorf("the state lacks %v", want)
	}
}

func (m *sharedModel) isMarked(key string) bool {
	l := m.Listen("m/0?from=state&keys="+key, "")
	synctest.Wait()
	l.Leave()
	return slices.ContainsFunc(l.events, func(e sse.Event) bool {
		return e.Type == sse.TypeState && strings.Contains(string(e.Data), `"partial":true`)
	})
}
