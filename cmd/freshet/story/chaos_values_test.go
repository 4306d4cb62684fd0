package story

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"freshet/origin/sse"
)

// Publishers and viewers of values go to any relay, so they change sides during a partition.
const (
	valueRate    = 30 // events a second, of each topic
	ballastTopic = "ballast"
	ballastBytes = 32 << 10 // of an event; 32 of them fill limits.memory
)

// useValues replaces the clients by those of keyed events, and gives the relays disks and the
// smallest memory limit. The rings of quotes/* are shorter than a partition.
func (c *chaos) useValues() {
	c.topics, c.clients = []string{"match/1", namedTopic, "quotes/1"}, c.startValues
	c.configure("{match: quotes/*, events: 32, ids: relay}", "{match: "+ballastTopic+", bytes: 64MiB, events: 100000}")
	for _, r := range c.relays {
		r.args = append(r.args, "-set", "limits.memory=1MiB")
		r.keepHistory()
	}
}

func (c *chaos) anywhere() string { return c.at(c.relays[rand.IntN(len(c.relays))]) }

// startValues starts the clients. The result stops the publishers and checks guarantee 7.
func (c *chaos) startValues() (check func()) {
	publishing, stop := context.WithCancel(c.t.Context())
	var publishers, viewers sync.WaitGroup
	c.t.Cleanup(publishers.Wait)
	c.t.Cleanup(viewers.Wait)
	published := map[string]map[string]string{}
	var pages []*valuePage
	open := func(topic, name string, hop time.Duration, where func() string) *valuePage {
		p := &valuePage{topic: topic, name: name, values: map[string]string{}}
		viewers.Go(func() { p.run(c.t.Context(), hop, where) })
		pages = append(pages, p)
		return p
	}
	for _, topic := range c.topics {
		values := map[string]string{}
		published[topic], c.watchers[topic] = values, nil
		publishers.Go(func() { c.publishValues(publishing, topic, values) })
		for i, r := range c.relays {
			open(topic, "at "+r.name, time.Hour, func() string { return c.at(r) })
			open(topic, fmt.Sprint("hopper ", i), time.Duration(i+1)*1500*time.Millisecond, c.anywhere)
		}
	}
	publishers.Go(func() {
		for n := 0; n < 64 || publishing.Err() == nil; n++ {
			if c.mustPublish(ballastTopic, fmt.Sprint(n), strings.Repeat("x", ballastBytes)); n >= 64 {
				time.Sleep(500 * time.Millisecond)
			}
		}
	})
	return func() {
		stop()
		publishers.Wait()
		for _, topic := range c.topics {
			c.mustPublish(topic+"?key=last", "last", "last=1")
			published[topic]["last"] = "1"
			for _, r := range c.relays {
				open(topic, "newcomer at "+r.name, time.Hour, func() string { return r.url })
			}
		}
		defer func() {
			if c.t.Failed() {
				for _, p := range pages {
					c.t.Log(p.explain(published[p.topic]))
				}
			}
		}()
		exact, warned := 0, 0
		for _, p := range pages {
			var wrong []string
			var told bool
			eventually(c.t, p.topic+" "+p.name+" is right or was told", func() (string, bool) {
				wrong, told = p.compare(published[p.topic])
				return fmt.Sprint(len(wrong), " keys differ: ", wrong[:min(len(wrong), most)]), len(wrong) == 0 || told
			})
			if len(wrong) == 0 {
				exact++
			}
			if told {
				warned++
			}
		}
		c.t.Logf("%d of %d viewers have exactly the publisher's values; %d were told of a possible loss", exact, len(pages), warned)
		if exact < len(pages)/2 {
			c.t.Error("most viewers were only told: the run shows too little")
		}
		c.wantBallastEvicted()
	}
}

// publishValues publishes until ctx ends, and keeps what was acknowledged in values. A key changes
// for a few seconds and then never again, so a wrong merge is still there at the end.
func (c *chaos) publishValues(ctx context.Context, topic string, values map[string]string) {
	for n := 1; ctx.Err() == nil; n++ {
		key, value := fmt.Sprint("k", n/valueRate+rand.IntN(3)), fmt.Sprint(n)
		target := topic + "?key=" + key
		if topic != c.topics[0] {
			target += "&id=" + value
		}
		if values[key] = value; rand.IntN(5) == 0 {
			target, value = target+"&remove=true", ""
			delete(values, key)
		}
		c.mustPublish(target, fmt.Sprint(n), key+"="+value)
		time.Sleep(time.Second / valueRate)
	}
}

// mustPublish retries at any relay until the event is acknowledged or the test ends.
func (c *chaos) mustPublish(target, idempotencyKey, data string) {
	client := http.Client{Timeout: attempt}
	for began := time.Now(); c.t.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
		req, _ := http.NewRequestWithContext(c.t.Context(), http.MethodPost, c.anywhere()+"/events/"+target, strings.NewReader(data))
		req.Header.Set("Authorization", "Bearer "+chaosToken)
		req.Header.Set("Idempotency-Key", idempotencyKey)
		res, err := client.Do(req)
		if err == nil {
			body, _ := io.ReadAll(res.Body)
			if res.Body.Close(); res.StatusCode/100 == 2 {
				return
			}
			err = fmt.Errorf("status %d: %s", res.StatusCode, body)
		}
		if time.Since(began) > patience {
			c.t.Errorf("publishing to %s: %v", target, err)
			return
		}
	}
}

// wantBallastEvicted shows that the memory limit was reached: the topic's own limits were not.
func (c *chaos) wantBallastEvicted() {
	client := http.Client{Timeout: patience}
	res, err := client.Get(c.anywhere() + "/events/" + ballastTopic + "?from=start&control=off")
	if err != nil {
		c.t.Fatal(err)
	}
	if res.Body.Close(); res.StatusCode != http.StatusGone {
		c.t.Errorf("the start of %s: status %d, want 410", ballastTopic, res.StatusCode)
	}
}

// A valuePage takes each event, "key=value" or "key=", as its key's new value.
type valuePage struct {
	topic, name string

	mu      sync.Mutex // guards what follows
	values  map[string]string
	partial bool        // its last state was
	gap     bool        // since that state
	trace   []valueStep // since that state
}

// A valueStep is an event as a page got it.
type valueStep struct{ key, text string }

// run follows the topic as an EventSource does, and reconnects after each hop.
func (p *valuePage) run(ctx context.Context, hop time.Duration, where func() string) {
	client := manner{}.client()
	client.Timeout = hop
	defer client.CloseIdleConnections()
	for lastID := ""; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, where()+"/events/"+p.topic+"?from=state", nil)
		if req.Header.Set("Accept", "text/event-stream"); lastID != "" {
			req.Header.Set("Last-Event-ID", lastID)
		}
		res, err := client.Do(req)
		if err != nil {
			continue
		}
		var e sse.Event
		for reader := sse.NewReader(res.Body); reader.Read(&e) == nil; lastID = e.ID {
			p.take(&e, req.URL.Host)
		}
		res.Body.Close()
	}
}

func (p *valuePage) take(e *sse.Event, relay string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key, value, _ := strings.Cut(string(e.Data), "=")
	switch {
	case e.Type == sse.TypeState:
		clear(p.values)
		p.trace = nil
		p.partial, p.gap = strings.Contains(string(e.Data), `"partial":true`), false
	case e.Type == sse.TypeGap:
		p.gap = true
	case strings.HasPrefix(e.Type, sse.ReservedPrefix):
	case value == "":
		delete(p.values, key)
	default:
		p.values[key] = value
	}
	if strings.HasPrefix(e.Type, sse.ReservedPrefix) {
		key = ""
	}
	p.trace = append(p.trace, valueStep{key, clock() + " " + relay + " " + lineOf(*e)})
}

// explain says how the page stands. If it is wrong, the control events and the events of the wrong
// keys follow: a seed repeats only the faults, so a failure may not come again.
func (p *valuePage) explain(published map[string]string) string {
	wrong, _ := p.compare(published)
	p.mu.Lock()
	defer p.mu.Unlock()
	lines := []string{fmt.Sprintf("%s %s: partial %v, gap %v, wrong %v", p.topic, p.name, p.partial, p.gap, wrong)}
	for _, step := range p.trace {
		if len(wrong) > 0 && (step.key == "" || p.values[step.key] != published[step.key]) {
			lines = append(lines, step.text)
		}
	}
	return strings.Join(lines, "\n")
}

// compare lists the keys that differ. told says that the page has read all, and was warned.
func (p *valuePage) compare(published map[string]string) (wrong []string, told bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := maps.Clone(published)
	maps.Copy(all, p.values)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if p.values[key] != published[key] {
			wrong = append(wrong, fmt.Sprintf("%s is %q, not %q", key, p.values[key], published[key]))
		}
	}
	// Positions are exact, so only with a publisher's ids can a gap without a state explain anything.
	return wrong, p.values["last"] != "" && (p.partial || p.gap && p.topic == namedTopic)
}
