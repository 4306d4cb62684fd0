package feeds

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"freshet/origin"
	"freshet/origin/sse"
)

// A quote is one update of the model's provider. N counts the updates of its topic.
type quote struct {
	Topic string `json:"t"`
	Key   string `json:"k"`
	N     int    `json:"n"`

	at      time.Time
	spoiled bool // it is sent in a form that cannot be published
	backlog bool // it was made before each connection that brought it
	wasLive bool
}

// A modelProvider has a log of quotes, and serves it in one of several ways, with faults.
type modelProvider struct {
	abilities

	mu       sync.Mutex
	random   *rand.Rand
	log      []quote // the id of a quote is its index + 1
	counts   map[string]int
	trimmed  int // the quotes before this index are gone
	current  *modelConnection
	attempts []time.Time
	rude     []string // attempts that ignored Retry-After

	displaced, restarting, throttled time.Time // when these faults end
	overlap                          int       // how much the next connection replays
	promised                         time.Time // the end of the Retry-After that was sent

	sideRequests
}

type modelConnection struct {
	opened         time.Time
	next           int
	lost           bool // a gap is to be reported
	frozen, closed bool
	sent           int
}

const modelStep = 500 * time.Millisecond

// step makes a quote. Topics begin one after another, and each is busy for a while.
func (p *modelProvider) step() {
	p.mu.Lock()
	defer p.mu.Unlock()
	topic := strconv.Itoa(len(p.log)/40 + p.random.IntN(3))
	if p.template {
		topic = "0"
	}
	p.counts[topic]++
	q := quote{Topic: topic, Key: string(rune('a' + p.random.IntN(3))), N: p.counts[topic], at: time.Now()}
	q.spoiled = !p.polled && p.random.IntN(100) == 0
	p.log = append(p.log, q)
}

var providerFaults = []string{"freeze", "displace", "replay", "trim", "restart", "throttle"}

func (p *modelProvider) suffer(fault string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sideRequests.suffer(fault) {
		return
	}
	switch now := time.Now(); fault {
	case "freeze":
		p.current.frozen = !p.polled // a poll has no connection that could freeze
		return
	case "displace":
		p.displaced = now.Add(time.Minute)
	case "replay":
		p.overlap = 1 + p.random.IntN(5)
	case "trim":
		p.restarting, p.trimmed = now.Add(15*time.Second), len(p.log)+10
	case "restart":
		p.restarting, p.trimmed = now.Add(5*time.Second), len(p.log)+10
	case "throttle":
		p.throttled = now.Add(70 * time.Second)
	}
	p.current.closed = true
}

// connect returns a connection, or a response that refuses it.
func (p *modelProvider) connect(after string) (*modelConnection, *http.Response) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if p.attempts = append(p.attempts, now); now.Before(p.promised) {
		p.rude = append(p.rude, fmt.Sprintf("%v before the end of Retry-After", p.promised.Sub(now)))
	}
	switch {
	case now.Before(p.throttled):
		seconds := int(p.throttled.Sub(now).Seconds()) + 1
		p.promised = now.Add(time.Duration(seconds) * time.Second)
		status := []int{429, 503, 418}[p.random.IntN(3)]
		return nil, &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {strconv.Itoa(seconds)}}, Body: http.NoBody}
	case now.Before(p.restarting):
		return nil, &http.Response{StatusCode: 502, Body: http.NoBody}
	}
	c := &modelConnection{opened: now, next: len(p.log)}
	if id, err := strconv.Atoi(after); err == nil && p.ids {
		oldest := min(p.trimmed, len(p.log))
		c.next, c.lost = max(id-p.overlap, oldest), id < oldest
	}
	p.current, p.overlap = c, 0
	return c, nil
}

// read waits for the next messages. Without any, the caller sends a heartbeat.
func (p *modelProvider) read(ctx context.Context, c *modelConnection) (messages []sse.Event, err error) {
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-time.After(modelStep / 2):
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.closed || c.sent > 0 && time.Now().Before(p.displaced) {
		return nil, errors.New("closed by the provider")
	}
	if c.lost {
		messages, c.lost = append(messages, sse.Event{Type: sse.TypeGap, Data: []byte("{}")}), false
	}
	for ; c.next < len(p.log) && !c.frozen; c.next++ {
		p.log[c.next].wasLive = p.log[c.next].wasLive || !p.log[c.next].at.Before(c.opened.Add(modelStep))
		p.log[c.next].backlog = !p.log[c.next].wasLive
		q, m := p.log[c.next], sse.Event{}
		if q.spoiled {
			q.Key = strings.Repeat("x", 300)
		}
		if m.Data, _ = json.Marshal(q); p.fetches {
			m.Data = fmt.Appendf(nil, `{"quote":%d}`, c.next)
		}
		if c.next%50 == 49 {
			m.Data = fmt.Appendf(nil, `[%s,{"error":"not entitled"}]`, m.Data)
		}
		if p.ids {
			m.ID = strconv.Itoa(c.next + 1)
		}
		messages, c.sent = append(messages, m), c.sent+1
	}
	return messages, nil
}

// state returns the newest quote of each topic and key at a time. The caller holds mu.
func (p *modelProvider) state(at time.Time) map[string]quote {
	state := map[string]quote{}
	for _, q := range p.log {
		if !q.at.After(at) {
			state[q.Topic+"/"+q.Key] = q
		}
	}
	return state
}

// RoundTrip serves SSE, JSON values or polls.
func (p *modelProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	if response := p.serveAside(r); response != nil {
		return response, nil
	}
	c, refusal := p.connect(r.Header.Get("Last-Event-ID"))
	if refusal != nil {
		return refusal, nil
	}
	response := &http.Response{StatusCode: 200, Header: http.Header{"Content-Type": {"application/json"}}}
	if p.polled {
		p.mu.Lock()
		defer p.mu.Unlock()
		state := p.state(time.Now())
		quotes := []quote{}
		for _, key := range slices.Sorted(maps.Keys(state)) {
			quotes = append(quotes, state[key])
		}
		body, _ := json.Marshal(quotes)
		response.Body = io.NopCloser(strings.NewReader(string(body)))
		return response, nil
	}
	if !p.values {
		response.Header.Set("Content-Type", "text/event-stream")
	}
	body, w := io.Pipe()
	response.Body = body
	go func() {
		for {
			messages, err := p.read(r.Context(), c)
			text := []byte("\n")
			for _, m := range messages {
				if p.values {
					text = append(text, m.Data...)
				} else {
					text, _ = m.Append(text)
				}
			}
			if err == nil {
				_, err = w.Write(text)
			}
			if err != nil {
				w.CloseWithError(err)
				return
			}
		}
	}()
	return response, nil
}

// Capabilities is for the provider as a log, or as a socket without ids.
func (p *modelProvider) Capabilities() origin.Capabilities {
	return origin.Capabilities{Resume: p.ids, UniqueIDs: p.ids}
}

func (p *modelProvider) Dial(_ context.Context, r origin.Request) (origin.Reader, error) {
	c, refusal := p.connect(r.After)
	if refusal != nil {
		return nil, origin.NewStatusError(refusal)
	}
	return &modelReader{p, c, r.After}, nil
}

type modelReader struct {
	provider   *modelProvider
	connection *modelConnection
	place      string
}

func (r *modelReader) Next(ctx context.Context) ([]sse.Event, error) {
	messages, err := r.provider.read(ctx, r.connection)
	if len(messages) > 0 {
		r.place = strconv.Itoa(r.connection.next)
	}
	return messages, err
}

func (r *modelReader) Place() string { return r.place }
func (r *modelReader) Close()        {}
