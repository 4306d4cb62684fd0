package mirror

import (
	"compress/gzip"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/cluster/faultnet"
	"freshet/relay"
	"freshet/ringbuf"
)

var parityDraws = flag.Uint64("parity.draws", 100, "how many requests TestAnEdgeAndAMirrorAnswerAsAHubDoes draws")

const (
	parityEvents = 200 // that a log retains
	parityCrowd  = 100 // topics that get their first requests in one instant
	parityDelay  = 140 * time.Millisecond
)

// A parityWorld has two hubs, and far from them an edge and a mirror.
type parityWorld struct {
	t                 *testing.T
	hub, edge, mirror *site
}

func newParityWorld(t *testing.T) *parityWorld {
	t.Cleanup(func() { time.Sleep(time.Minute) }) // what is under way in gossip ends
	network, names := faultnet.New(), []string{"h1", "h2", "edge"}
	limits := ringbuf.Limits{Events: parityEvents, Bytes: 1 << 20, Keys: 50, Age: time.Hour}
	var sites []*site
	for _, name := range names {
		n := cluster.New(name, nil)
		n.Network, n.Gossip, n.Links, n.Join = network.Host(name), ":7946", ":7947", names
		n.Keys, n.Limits = [][]byte{make([]byte, 32)}, limits
		n.LogHandlers = map[string]func(string, []agree.Entry){}
		if name == "edge" {
			n.Role, n.Region = agree.Edge, "far"
		}
		rules := &ringbuf.Rules{Default: ringbuf.Rule{Limits: limits}}
		s := newSite(t, relay.Config{Logs: n, Topics: relay.Topics{Rules: rules}}, nil)
		n.Rings = s.relay.Topics()
		s.run(n.Run)
		sites = append(sites, s)
	}
	time.Sleep(10 * time.Second)
	network.Delay(names[:2], names[2:], parityDelay, 0)
	network.Delay(names[2:], names[:2], parityDelay, 0)
	upstream := sites[1].from("192.0.2.9")
	upstream.delay = 2 * parityDelay
	m := newMirror(t, "", []*site{upstream})
	m.mirror.pulls.Resize(parityCrowd, 1)
	return &parityWorld{t: t, hub: sites[0], edge: sites[2], mirror: m}
}

// A firstRequest is a drawn topic, and what its first viewer asks for.
type firstRequest struct {
	topic        string
	events, keys int
	query        url.Values
	gzip         bool
}

// publish commits events to the request's topic, and returns the id of the last.
func (w *parityWorld) publish(q firstRequest, events int) string {
	entries := make([]ringbuf.Entry, events)
	for i := range entries {
		var header ringbuf.Header
		if q.keys > 0 {
			header.Key = fmt.Append(nil, "k", i%q.keys)
		}
		entries[i].Body = fmt.Appendf(header.Append(nil), "data: %0200d\n", i)
	}
	id, _, _, err := w.hub.config.Logs.Commit(w.t.Context(), q.topic, "", 0, entries)
	if err != nil {
		w.t.Fatal(err)
	}
	return id
}

func (w *parityWorld) draw(seed uint64) firstRequest {
	r := rand.New(rand.NewPCG(seed, 1))
	q := firstRequest{topic: fmt.Sprint("t", seed), query: url.Values{}, gzip: r.IntN(3) > 0}
	q.events, q.keys = pick(r, 6, parityEvents-50, parityEvents+50), pick(r, 0, 5, 40)
	ids := []string{w.publish(q, 1), w.publish(q, q.events/2)}
	time.Sleep(10 * time.Millisecond)
	midway := time.Now().UTC().Format(time.RFC3339Nano)
	ids = append(ids, w.publish(q, q.events/2))
	if r.IntN(4) == 0 {
		q.query.Set("last_event_id", pick(r, ids...))
	} else {
		q.query.Set("from", pick(r, "live", "state", "state", "oldest", "start", "-10", "-1000", "-5m", midway))
	}
	switch r.IntN(3) {
	case 0:
		q.query.Set("format", "json")
	case 1:
		q.query.Set("segment", "10s")
	}
	if r.IntN(5) == 0 {
		q.query.Set("keys", "k1,k2")
	}
	if r.IntN(5) == 0 {
		q.query.Set("control", "off")
	}
	return q
}

// A wholeResponse is what a client has when a response is over.
type wholeResponse struct {
	Status         int
	Type, Encoding string
	Lines          []string // without the reconnection time, which is random
	Failure        string   // "" = the body was complete
}

func (s *site) answer(q firstRequest) wholeResponse {
	req := httptest.NewRequestWithContext(s.t.Context(), "GET", pathOf(q.topic+"?"+q.query.Encode()), nil)
	if q.gzip {
		req.Header.Set("Accept-Encoding", "gzip")
	}
	res, err := s.RoundTrip(req)
	if err != nil {
		return wholeResponse{Failure: err.Error()}
	}
	defer res.Body.Close()
	whole := wholeResponse{Status: res.StatusCode, Type: res.Header.Get("Content-Type"), Encoding: res.Header.Get("Content-Encoding")}
	text, err := decode(res.Body, whole.Encoding)
	if err != nil {
		whole.Failure = err.Error()
	}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "retry:") {
			whole.Lines = append(whole.Lines, line)
		}
	}
	return whole
}

func decode(body io.Reader, encoding string) (text []byte, err error) {
	if encoding == "gzip" {
		if body, err = gzip.NewReader(body); err != nil {
			return nil, err
		}
	}
	return io.ReadAll(body)
}

// compare sends each request to each relay. Then the topics get more events, a segment's boundary passes,
// and the topics end.
func (w *parityWorld) compare(requests []firstRequest) {
	time.Sleep(time.Until(time.Now().Truncate(10 * time.Second).Add(11 * time.Second)))
	responses := make([]struct{ hub, edge, mirror wholeResponse }, len(requests))
	var viewers sync.WaitGroup
	for i, q := range requests {
		viewers.Go(func() { responses[i].hub = w.hub.answer(q) })
		viewers.Go(func() { responses[i].edge = w.edge.answer(q) })
		viewers.Go(func() { responses[i].mirror = w.mirror.answer(q) })
	}
	time.Sleep(6 * time.Second)
	for _, q := range requests {
		w.publish(q, 3)
	}
	time.Sleep(6 * time.Second)
	for _, q := range requests {
		if err := w.hub.config.Logs.End(w.t.Context(), q.topic); err != nil {
			w.t.Fatal(err)
		}
	}
	viewers.Wait()
	for i, r := range responses {
		if r.hub.Failure != "" || r.hub.Status != 200 && r.hub.Status != 410 {
			w.t.Errorf("%+v at the hub: %+v", requests[i], r.hub)
		}
		for name, got := range map[string]wholeResponse{"edge": r.edge, "mirror": r.mirror} {
			if d := cmp.Diff(r.hub, got); d != "" {
				w.t.Errorf("%+v (-hub +%s):\n%s", requests[i], name, d)
			}
		}
	}
}

func TestAnEdgeAndAMirrorAnswerAsAHubDoes(t *testing.T) {
	for first := uint64(0); first < *parityDraws; first += parityCrowd {
		synctest.Test(t, func(t *testing.T) {
			w := newParityWorld(t)
			var requests []firstRequest
			for seed := first; seed < first+parityCrowd; seed++ {
				requests = append(requests, w.draw(seed))
			}
			w.compare(requests)
		})
	}
}
