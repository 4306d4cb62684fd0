package mirror

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/relay"
	"freshet/relay/internal/replication"
	"freshet/ringbuf"
)

var tickerLimits = ringbuf.Limits{Events: 1000, Bytes: 1 << 20, Keys: 100}

// tick publishes events of about 200 bytes that hardly compress, under 20 keys.
func (s *site) tick(topic string, n int) {
	items := make([]string, n)
	for i := range items {
		var noise strings.Builder
		for range 10 {
			fmt.Fprintf(&noise, "%016x", rand.Uint64())
		}
		items[i] = fmt.Sprintf(`{"topic":%q,"key":"k%d","data":%q}`, topic, i%20, noise.String())
	}
	req, _ := http.NewRequest("POST", "/events", strings.NewReader("["+strings.Join(items, ",")+"]"))
	req.Header.Set("Authorization", "Bearer publisher")
	req.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	if s.handler.ServeHTTP(w, req); w.Code/100 != 2 {
		s.t.Fatalf("status %d: %s", w.Code, w.Body)
	}
}

// through returns the site behind a function that can change or hold each request.
func (s *site) through(intercept func(*http.Request)) *site {
	proxy := &site{t: s.t, handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		intercept(req)
		s.handler.ServeHTTP(w, req)
	})}
	proxy.restore()
	return proxy
}

func TestTheStateComesFirstThroughTwoTiers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, tickerLimits)
		o.change("POST", "t?key=early", "once")
		oldID := o.relay.Topics().CompleteLog("t").Head().String()
		o.tick("t", 900)
		time.Sleep(time.Second)
		release := make(chan struct{})
		first := newMirror(t, "", []*site{o.through(func(req *http.Request) {
			if strings.HasSuffix(req.URL.Path, "/t") && req.Header.Get(replication.StateFirstHeader) == "" {
				<-release
			}
			isFetch := strings.HasSuffix(req.URL.Path, "/t") && req.Header.Get(replication.StateFirstHeader) == ""
			if yields := req.Header.Get(replication.OlderHeader) == "1"; yields != isFetch {
				t.Errorf("%s fetches older events: %v, but yields: %v", req.URL, isFetch, yields)
			}
		})})
		second := newMirror(t, "", []*site{first})

		began := time.Now()
		second.expect("t?from=state", "", 200, o.expect("t?from=state", "", 200))
		live := second.watch("t?", "")
		o.change("POST", "t?key=k1", "new")
		expectParts(t, live(), "data: new")
		if took := time.Since(began); took > 0 {
			t.Errorf("viewers of the state and of live events waited for %v", took)
		}
		for _, query := range []string{"t?last_event_id=" + oldID, "t?from=oldest"} {
			began = time.Now()
			if second.expect(query, "", 503); time.Since(began) != 5*time.Second {
				t.Errorf("%s was told to retry after %v", query, time.Since(began))
			}
		}

		time.AfterFunc(time.Second, func() { close(release) })
		for _, m := range []*site{second, first} {
			for _, query := range []string{"t?last_event_id=" + oldID, "t?from=oldest", "t?from=state", "t?keys=k3&from=-2"} {
				m.expect(query, "", 200, o.expect(query, "", 200))
			}
			if copies := m.metric("freshet_mirror_copies_total"); copies != 1 {
				t.Errorf("%v copies, want 1", copies)
			}
		}
		o.change("POST", "t?key=k1", "newer")
		if text := live(); strings.Count(text, "data:") != 1 || !strings.Contains(text, "newer") {
			t.Errorf("the live viewer got %q, want only the newer event", text)
		}
	})
}

// Nobody waits for events that the upstream has evicted by now.
func TestOlderEventsAreGivenUpWhenTheLogMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, tickerLimits)
		o.tick("t", 900)
		time.Sleep(time.Second)
		m := newMirror(t, "", []*site{o.through(func(req *http.Request) {
			if strings.HasSuffix(req.URL.Path, "/t") && req.Header.Get(replication.StateFirstHeader) == "" {
				<-req.Context().Done()
			}
		})})
		m.watch("t?", "")
		for range 11 {
			o.tick("t", 100)
			synctest.Wait()
		}
		m.expect("t?from=oldest", "", 200, o.expect("t?from=oldest", "", 200))
	})
}

// A mirror of 0.6.0 sends neither header, and such an upstream ignores both.
func TestAnOrdinaryCopyWithoutTheHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, tickerLimits)
		o.tick("t", 900)
		time.Sleep(time.Second)
		var requests atomic.Int32
		m := newMirror(t, "", []*site{o.through(func(req *http.Request) {
			req.Header.Del(replication.StateFirstHeader)
			req.Header.Del(replication.DeflateHeader)
			if strings.HasSuffix(req.URL.Path, "/t") {
				requests.Add(1)
			}
		})})
		m.expect("t?from=oldest", "", 200, o.expect("t?from=oldest", "", 200))
		if n := requests.Load(); n != 1 {
			t.Errorf("%d requests, want 1", n)
		}
	})
}

// The ticker needs four times what the path carries.
func TestASlowMirrorSkips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withPulses := func(c *relay.Config) { c.Pulse = 3 * time.Second }
		o := newOrigin(t, tickerLimits, withPulses)
		o.rate = 15_000
		o.tick("t", 20)
		m := newMirror(t, "", []*site{o}, withPulses)
		take := m.watch("t?from=state", "")
		wasBehind := false
		for range 300 {
			o.tick("t", 100)
			time.Sleep(200 * time.Millisecond)
			if age := time.Since(m.relay.Topics().CompleteLog("t").LastEvent()); age > 12*time.Second {
				t.Fatalf("the mirror's newest event is %v old", age)
			}
			wasBehind = wasBehind || m.metric("freshet_mirror_behind_topics") == 1
		}
		if gaps, skips := strings.Count(take(), "freshet.gap"), m.metric("freshet_mirror_skips_total"); gaps < 3 || skips < 3 || !wasBehind {
			t.Errorf("%d gaps and %v skips; the topic was counted as behind: %v", gaps, skips, wasBehind)
		}
		time.Sleep(time.Minute)
		m.expect("t?from=state", "", 200, o.expect("t?from=state", "", 200))
		if behind := m.metric("freshet_mirror_behind_topics"); behind != 0 {
			t.Errorf("in the end, %v topics are behind", behind)
		}
	})
}

func TestStreamsAreCompressedUnlessExcepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, tickerLimits, except("secret"))
		m := newMirror(t, "", []*site{o})
		value := strings.Repeat("a long value ", 200)
		for topic, isCompressed := range map[string]bool{"public": true, "secret": false} {
			take, before := m.watch(topic+"?", ""), o.sent.Load()
			o.change("POST", topic+"?key=k", value)
			expectParts(t, take(), value)
			if sent := int(o.sent.Load() - before); (sent < len(value)) != isCompressed {
				t.Errorf("%s: an event of %d bytes took %d", topic, len(value), sent)
			}
		}
	})
}

// Each fetch takes three seconds, so a viewer whose topic waits for another's is refused.
func TestOnlyTheLimitOnTopicsBoundsTheFetchesOfOlderEvents(t *testing.T) {
	const limit, viewers = 24, 30
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, tickerLimits)
		for i := range viewers {
			o.tick(fmt.Sprint("account", i), 100)
		}
		time.Sleep(time.Second)
		var fetches, served atomic.Int32
		m := newMirror(t, "", []*site{o.through(func(req *http.Request) {
			if strings.Contains(req.URL.Path, "/account") && req.Header.Get(replication.StateFirstHeader) == "" {
				httptrace.ContextClientTrace(req.Context()).WroteHeaders() // as a real transport has by now
				fetches.Add(1)
				time.Sleep(3 * time.Second)
			}
		})})
		m.mirror.pulls.Resize(limit, 1)
		var visits sync.WaitGroup
		for i := range viewers {
			visits.Go(func() {
				_, page := m.do("GET", fmt.Sprintf("account%d?from=-10&format=json", i), "", "")
				if strings.Count(page, `"data"`) == 10 {
					served.Add(1)
				}
			})
		}
		visits.Wait()
		if served.Load() != limit || fetches.Load() != limit {
			t.Errorf("%d viewers were served with %d fetches, want %d of each", served.Load(), fetches.Load(), limit)
		}
	})
}

// The viewer has not read the newest events when the older ones replace the ring.
func TestAGzipStreamThatIsBehindKeepsItsChecksum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, tickerLimits)
		o.tick("t", 300)
		time.Sleep(time.Second)
		m := newMirror(t, "", []*site{o.through(func(req *http.Request) {
			if strings.HasSuffix(req.URL.Path, "/t") && req.Header.Get(replication.StateFirstHeader) == "" {
				time.Sleep(time.Second)
			}
		})})
		m.delay = 2 * time.Second
		time.AfterFunc(500*time.Millisecond, func() { o.tick("t", 7) })
		got := m.answer(firstRequest{topic: "t", query: url.Values{"segment": {"10s"}}, gzip: true})
		events := strings.Count(strings.Join(got.Lines, ""), "key: ")
		if got.Encoding != "gzip" || got.Failure != "" || events != 7 {
			t.Errorf("got %+v, want a complete gzip response with 7 events", got)
		}
	})
}

func TestOlderEventsAreFetchedAgainIfOtherCopiesHadTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, tickerLimits)
		o.tick("account", 100)
		time.Sleep(time.Second)
		var m *site
		var fetches atomic.Int32
		m = newMirror(t, "", []*site{o.through(func(req *http.Request) {
			if !strings.Contains(req.URL.Path, "/account") || req.Header.Get(replication.StateFirstHeader) != "" {
				return
			}
			switch others := m.mirror.limit.Load(); fetches.Add(1) {
			case 1:
				m.mirror.loading.Add(others)
			case 3:
				m.mirror.loading.Add(-others)
			}
		})})
		_, page := m.do("GET", "account?from=-10&format=json", "", "")
		if n := strings.Count(page, `"data"`); n != 10 || fetches.Load() != 3 {
			t.Errorf("%d events after %d fetches, want 10 after 3: %s", n, fetches.Load(), page)
		}
	})
}

// The fetches outnumber the slots. Those that end while their first viewers wait are not started again.
func TestOnlySlowFetchesOfOlderEventsTakeTurns(t *testing.T) {
	const topics = maxSlowBackfills + 4
	for rate, want := range map[int]int32{56_000: topics, 10_000: topics + 4} {
		synctest.Test(t, func(t *testing.T) {
			o := newOrigin(t, tickerLimits)
			for i := range topics {
				o.tick(fmt.Sprint("account", i), 900) // about 90 KB on the wire
			}
			time.Sleep(time.Second)
			var fetches atomic.Int32
			path := o.through(func(req *http.Request) {
				if req.Header.Get(replication.OlderHeader) == "1" {
					fetches.Add(1)
				}
			})
			path.rate = rate
			m := newMirror(t, "", []*site{path})
			m.mirror.pulls.Resize(topics, 1)
			for i := range topics {
				go m.do("GET", fmt.Sprintf("account%d?from=state&format=json", i), "", "")
			}
			time.Sleep(25 * time.Second)
			if got := fetches.Load(); got != want {
				t.Errorf("at %d bytes a second there were %d fetches, want %d", rate, got, want)
			}
		})
	}
}
