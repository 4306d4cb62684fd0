package feeds

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/origin/sse"
	"freshet/relay"
)

func fetch(url string) string { return fmt.Sprintf(`{"fetch":%q}`, url) }

// WantFetch waits for the next request, which must be for the URL.
func (s *stage) WantFetch(url string) *pulled {
	s.t.Helper()
	return s.origin.WantRequest("").WantURL(url)
}

// Answer sends a whole response.
func (p *pulled) Answer(body string) { p.Respond(200).Send(body).w.Close() }

func TestFetchBelongsToItsMessage(t *testing.T) {
	const program = `if $url then {data: [$event, $url, $memory.n, .]} else .[] end`
	play(t, `feeds: [{url: "http://o/live/", topic: t, transform: '`+program+`'}]`, func(s *stage) {
		l := s.Listen("t", "")
		message := list(fetch("a"), `{"remember":{"n":1}}`, fetch("http://o/b"), `{"data":2}`)
		s.origin.WantRequest("").Open().Send("data: [{\"data\":1}]\n\ndata: " + message + "\n\ndata: [{\"data\":3}]\n\n")
		s.WantFetch("http://o/live/a").Answer(`"A"`)
		second := s.WantFetch("http://o/b")
		l.Want("* 1")
		second.Answer("text\n")
		l.Want("* 2", `* fetch=["fetch","a",1,"A"]`, `* fetch=["fetch","http://o/b",1,"text"]`, "* 3")
	})
}

func TestFetchTargets(t *testing.T) {
	const settings = `url: "https://u:p@o/", topic: t, headers: {X-Key: k}, redirects: ["*.cdn"], transform: ".[]"`
	play(t, "feeds: [{"+settings+"}]", func(s *stage) {
		l := s.Listen("t", "")
		p := s.origin.WantRequest("").Open()
		for url, own := range map[string]bool{"https://o/a": true, "https://O:443/a": true, "https://x:y@a.cdn/a": false} {
			p.Data(list(fetch(url)))
			r := s.origin.WantRequest("")
			user, _, _ := r.request.BasicAuth()
			if got := r.request.Header.Get("X-Key") + user; own && got != "ku" || !own && got != "" {
				t.Errorf("%s is requested with %v", url, r.request.Header)
			}
			r.Answer("[]")
		}
		for _, url := range []string{"http://o/", "https://o:444/", "//other/", "http://a.cdn/", "https://o@other/", "wss://o/", "", "%", "/" + strings.Repeat("x", 8192)} {
			p.Data(list(`{"data":0}`, fetch(url)), `[{"data":1}]`)
			l.Want(anyGap, "* 1")
		}
		s.origin.WantNone(time.Second)
		p.WantClosed(false)
	})
}

func TestFailedFetchIsAGapAndAReconnect(t *testing.T) {
	for why, fail := range map[string]func(p *pulled){
		"fetch: origin answered 404":   func(p *pulled) { p.Status(404) },
		"fetch: origin answered 204":   func(p *pulled) { p.Status(204) },
		"fetch: connection refused":    (*pulled).Refuse,
		"not complete within 10s":      func(p *pulled) { p.Respond(200).Send("[") },
		"larger than max_message":      func(p *pulled) { p.Answer(strings.Repeat(" ", 201)) },
		"provider reported an error: ": func(p *pulled) { p.Answer(`{"error":"no"}`) },
	} {
		for place, message := range map[string]string{
			"id":     "id: 2\ndata: " + list(`{"data":2}`, fetch("/a")) + "\n\n",
			"cursor": "data: " + list(`{"data":2}`, fetch("/a"), `{"cursor":"2"}`) + "\n\n",
		} {
			t.Run(why+place, func(t *testing.T) {
				play(t, verbatim(`topic: t, max_event: 100, max_message: 200, fail: {error: "*"}`), func(s *stage) {
					l := s.Listen("t", "")
					s.origin.WantRequest("").Open().Send(message)
					fail(s.WantFetch("http://o/a"))
					s.origin.WantRequest("2").Open().Send(message).Data(`[{"data":3}]`) // an origin may replay the last message
					l.Want(anyGap, "* 3")
					s.WantLogged(why, true)
				})
			})
		}
	}
}

func TestInterruptedFetchIsRepeated(t *testing.T) {
	play(t, verbatim("topic: t"), func(s *stage) {
		l := s.Listen("t", "")
		message := "id: 2\ndata: " + list(fetch("/a")) + "\n\n"
		s.origin.WantRequest("").Open().Send("id: 1\ndata: [{\"data\":1}]\n\n" + message)
		s.WantFetch("http://o/a")
		s.TakeOver(s.node)
		s.origin.WantRequest("1").Open().Send(message)
		s.WantFetch("http://o/a").Answer(`[{"data":2}]`)
		l.Want("* 1", "* fetch=2")
	})
}

func TestFetchObeysRetryAfter(t *testing.T) {
	play(t, verbatim("topic: t"), func(s *stage) {
		s.origin.WantRequest("").Open().Data(list(fetch("/a")))
		s.WantFetch("http://o/a").Respond(429, "Retry-After", "600").w.Close()
		s.origin.WantNone(599 * time.Second)
		s.WantFetch("http://o/")
	})
}

func TestPollFetches(t *testing.T) {
	play(t, verbatim("topic: t, poll: 5s"), func(s *stage) {
		l := s.Listen("t", "")
		s.Poll(list(whole("a", "1"), fetch("/b")))
		s.WantFetch("http://o/b").Answer(list(whole("b", "2")))
		l.Want("* 1", "* fetch=2")
		s.Poll(list(whole("a", "3"), fetch("/b")))
		s.WantFetch("http://o/b").Status(500)
		s.WantState("t", "1", "2")
	})
}

// pusher serves a stream that asks for a fetch at each interval, and answers each after a delay.
func pusher(interval, delay time.Duration, fetched *atomic.Int64, resumed *atomic.Bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			time.Sleep(delay)
			fmt.Fprintf(w, `[{"data":%d}]`, fetched.Add(1))
			return
		}
		resumed.Store(resumed.Load() || r.Header.Get("Last-Event-ID") != "")
		w.Header().Set("Content-Type", "text/event-stream")
		began := time.Now()
		for n := 0; r.Context().Err() == nil; n++ {
			time.Sleep(time.Until(began.Add(time.Duration(n) * interval)))
			fmt.Fprintf(w, "id: %d\ndata: %s\n\n", n, list(fetch("/a")))
		}
	}
}

func TestFetchesAreBounded(t *testing.T) {
	for name, c := range map[string]struct {
		interval, delay time.Duration
		least, most     int64 // fetches in 30 s
		gap             bool
	}{
		"keeping up": {100 * time.Millisecond, 80 * time.Millisecond, 295, 301, false},
		"too slow":   {100 * time.Millisecond, time.Second, 25, 30, true},
		"too many":   {time.Millisecond, 0, 1000, 100 + 30*50, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var fetched atomic.Int64
				var resumed atomic.Bool
				s := newStage(t, verbatim("topic: t"), inProcess{pusher(c.interval, c.delay, &fetched, &resumed)}, relay.Config{})
				time.Sleep(30 * time.Second)
				s.WantLogged("messages have waited for fetches for more than 20s", c.gap)
				if n := fetched.Load(); n < c.least || n > c.most || resumed.Load() || (s.Counted("gaps_total") > 0) != c.gap {
					t.Errorf("%d fetches, %v gaps, resumed: %v", n, s.Counted("gaps_total"), resumed.Load())
				}
				s.feeds.use(new(configured))
			})
		})
	}
}

func TestFeedIsDownWhileMessagesWaitForFetches(t *testing.T) {
	play(t, verbatim("topic: t"), func(s *stage) {
		l := s.Listen("t", "")
		s.origin.WantRequest("").Open().Send(strings.Repeat("data: "+list(fetch("/a"))+"\n\n", 9))
		for range 9 {
			p := s.WantFetch("http://o/a")
			time.Sleep(2 * time.Second)
			p.Answer(`[{"data":1}]`)
		}
		time.Sleep(5 * time.Second)
		l.Want(slices.Repeat([]string{"* fetch=1"}, 9)...)
		l.Leave()
		if len(l.sources) != 2 || !strings.Contains(l.sources[0], `"down"`) || !strings.Contains(l.sources[1], `"up"`) {
			t.Errorf("the subscriber was told %q", l.sources)
		}
	})
}

// The stream outlasts many tokens, with and without expires_in.
func TestFetchRenewsTheLogin(t *testing.T) {
	for _, states := range []bool{true, false} {
		i := &issuer{lifetime: 10 * time.Second, states: states}
		stream := pusher(time.Second, 0, new(atomic.Int64), new(atomic.Bool))
		i.serve = func(w http.ResponseWriter, r *http.Request, valid bool) {
			if !valid {
				w.WriteHeader(403)
				io.WriteString(w, "expired")
				return
			}
			stream(w, r)
		}
		playLogin(t, i, "", `url: "http://o/", topic: t, transform: ".[]"`, func(s *stage) {
			l := s.Listen("t", "")
			time.Sleep(time.Minute)
			l.wantUp(s.t, 60)
			i.wantLogins(t, 6, 8)
			s.WantCounted(map[string]float64{"gaps_total": 0})
			s.feeds.use(new(configured))
		})
		if states && i.refused > 0 {
			t.Errorf("%d fetches had an expired token", i.refused)
		}
	}
}

// A recording replays its fetches, also the one that failed.
func TestTrialReplaysFetches(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch w.Header().Set("Content-Type", "text/event-stream"); r.URL.Path {
		case "/":
			io.WriteString(w, "data: \"a\"\n\ndata: \"empty\"\n\ndata: \"missing\"\n\n")
		case "/a":
			io.WriteString(w, "{\r\n\"n\": 1\r\n}")
		case "/missing":
			http.NotFound(w, r)
		}
	}))
	defer provider.Close()
	feeds, err := config.LoadFeeds(writeConfig(t, `{url: "`+provider.URL+`/", topic: t, transform: 'if $url then {data: [$url, .]} else {fetch: .} end'}`), nil)
	if err != nil {
		t.Fatal(err)
	}
	var recording []byte
	var got []string
	trial := Trial{
		Feed: feeds[0], Dropped: func(string) { got = append(got, "dropped") },
		Event:   func(e sse.Event) { got = append(got, string(e.Data)) },
		Message: func(m sse.Event) { recording, _ = m.Append(recording) },
	}
	want := []string{`["a",{"n":1}]`, `["empty",""]`, "dropped"}
	if err := trial.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "404") || !slices.Equal(got, want) {
		t.Errorf("live: %q, %v", got, err)
	}
	provider.Close()
	got, want = nil, append(want, `["b",2]`)
	trial.Sample = strings.NewReader(string(recording) + "data: \"b\"\n\nevent: fetch\ndata: 2\n\n")
	if err := trial.Run(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("replayed: %q, %v", got, err)
	}
}

func TestMergeAlways(t *testing.T) {
	always := func(key, data string) string { return fmt.Sprintf(`{"key":%q,"data":%s,"merge":"always"}`, key, data) }
	play(t, verbatim("topic: t, max_event: 64"), func(s *stage) {
		l := s.Listen("t", "")
		s.origin.WantRequest("").Open().Data(list(always("a", `{"x":1}`), always("b", `{"x":1}`))).Cut()
		s.origin.WantRequest("").Open().Data(list(always("a", `{"y":2}`), patch("b", `{"y":2}`), always("c", `{"y":2}`)))
		l.Want(`* {"x":1}`, `* {"x":1}`, anyGap, `* {"x":1,"y":2}`, `* {"y":2}`)
		s.WantState("t", "partial", `{"x":1}`, `{"x":1,"y":2}`, `{"y":2}`)
		s.TakeOver(s.node)
		tooLarge := always("b", `{"z":"`+strings.Repeat("z", 52)+`"}`)
		s.origin.WantRequest("").Open().Data(list(whole("d", "1"), tooLarge), list(always("b", `{"z":3}`)))
		l.Want(anyGap, `* {"x":1,"z":3}`)
	})
}
