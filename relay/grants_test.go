package relay

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"freshet/cluster"
	"freshet/origin/sse"
	"freshet/relay/access"
	"freshet/relay/internal/replication"
	"freshet/relay/push"
)

// withClaim returns the header of ada, whose token has this JSON as its claim freshet.
func withClaim(t testing.TB, claim string) []string {
	t.Helper()
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"sub": "ada", "exp": time.Now().Add(time.Hour).Unix(), "freshet": json.RawMessage(claim),
	}).SignedString([]byte(testSecret))
	if err != nil {
		t.Fatal(err)
	}
	return []string{"Authorization", "Bearer " + token}
}

func granting(t testing.TB, keys string) []string {
	return withClaim(t, `{"grants": [{"topics": ["q"], "keys": [`+keys+`]}]}`)
}

// publishKeys publishes an event for each key, whose data is the key.
func publishKeys(t testing.TB, r *Relay, topic string, keys ...string) {
	for _, key := range keys {
		mustPublish(t, r, topic, sse.Event{Key: key, Data: []byte(key)})
	}
}

// keysOfPage returns the keys of a page's events, or the status and text of a refusal.
func keysOfPage(w *httptest.ResponseRecorder) string {
	var page struct{ Events []struct{ Key string } }
	if json.Unmarshal(w.Body.Bytes(), &page) != nil || w.Code != http.StatusOK {
		return fmt.Sprint(w.Code, " ", w.Body)
	}
	return fmt.Sprint(page.Events)
}

func TestGrantsOfAToken(t *testing.T) {
	r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret, Public: []string{"open"}}})
	for _, topic := range []string{"q", "open"} {
		publishKeys(t, r, topic, "a", "b", "c,*", "")
	}
	const onlyA, all = `{"topics": ["*"], "keys": ["a"]}`, "[{a} {b} {c,*} {}]"
	for _, c := range []struct{ topic, claim, want string }{
		{"q", `{"grants": [` + onlyA + `, {"topics": ["q"], "keys": ["c,\\*"]}, {"topics": ["r"], "keys": ["b"]}]}`, "[{a} {c,*}]"},
		{"q", `{"read": ["q"], "grants": [` + onlyA + `]}`, all},
		{"open", `{"grants": [` + onlyA + `]}`, all},
		{"q", `{"grants": [{"topics": ["q"], "keys": ["*"]}]}`, "[{a} {b} {c,*}]"},
		{"q", `{"grants": [{"topics": ["q"], "keys": []}]}`, "[]"},
		{"q", `{"grants": [{"topics": ["r"], "keys": ["a"]}]}`, "403 "},
		// A malformed grant grants nothing, and spoils nothing else.
		{"q", `{"grants": [7, ` + onlyA + `]}`, "[{a}]"},
		{"q", `{"read": ["q"], "grants": 7}`, all},
		{"q", `{"grants": ` + onlyA + `}`, "freshet.grants is not an array"},
		{"q", `{"grants": [{"topics": ["q"]}]}`, "grants[0] grants nothing: it needs"},
		{"q", `{"grants": [{"topics": ["q"], "keys": "a"}]}`, "grants[0] grants nothing: it needs"},
		{"q", `{"grants": [{"topics": ["q"], "keys": ["a"], "delay": "15m"}]}`, "no other member"},
		{"q", `{"grants": [{"topics": ["q", "q*"], "keys": ["a"]}]}`, "is not a pattern"},
		{"q", `{"grants": [{"topics": ["q"], "keys": ["a", "\\b"]}]}`, "invalid escape"},
		{"q", `{"grants": [{"topics": ["q"], "keys": [` + strings.Repeat(`"a",`, 1000) + `"a"]}]}`, "at most 1000 keys"},
	} {
		got := keysOfPage(ask(r, "GET", "/events/"+c.topic+"?from=oldest&format=json", "", withClaim(t, c.claim)...))
		if !strings.Contains(got, c.want) || c.want[0] != '[' && !strings.HasPrefix(got, "403") {
			t.Errorf("%.100s: got %s, want %s", c.claim, got, c.want)
		}
	}
	if w := ask(r, "GET", "/events/q?format="+replication.Format, "", granting(t, `"*"`)...); w.Code != http.StatusForbidden {
		t.Errorf("the mirrors' format: %d", w.Code)
	}
	if w := ask(r, "HEAD", "/events/q", "", append(granting(t, `"a"`), "Accept-Encoding", "gzip")...); w.Header().Get("Content-Encoding") != "" {
		t.Errorf("HEAD: %v", w.Header())
	}
}

// No cache may share a limited page, and its tag confirms nothing about another grant's page.
func TestPagesDoNotCrossGrants(t *testing.T) {
	r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}})
	publishKeys(t, r, "q", "a", "b")
	const target = "/events/q?from=state&format=json"
	first := ask(r, "GET", target, "", granting(t, `"a"`)...).Header()
	if first.Get("Cache-Control") != "private, no-cache" {
		t.Errorf("got %v", first)
	}
	for key, want := range map[string]int{`"a"`: http.StatusNotModified, `"b"`: http.StatusOK} {
		if w := ask(r, "GET", target, "", append(granting(t, key), "If-None-Match", first.Get("ETag"))...); w.Code != want {
			t.Errorf("%s: got %d, want %d", key, w.Code, want)
		}
	}
}

// A snapshot that repairs a partial state puts a gap and a freshet.state into the log.
func TestLimitedReaderGetsARepairedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newTestNode(Config{}, func(n *cluster.Node) { n.Limits.Keys = 2 })
		r := newTestRelay(t, Config{Logs: node, Access: access.Config{Secret: testSecret}})
		runNode(t, node, r)
		publishKeys(t, r, "q", "a", "b", "c")
		s, cancel, _ := follow(r, "/events/q", granting(t, `"a", "b"`)...)
		defer cancel()
		synctest.Wait()
		postSnapshot(t, r, http.StatusCreated, listing("q", "b=2 c=2"))
		synctest.Wait()
		wantScript(t, []byte(s.take()), "open 3", sse.TypeGap, sse.TypeState, "b=2")
	})
}

// newAskingRelay returns a relay whose application responds with these values of Freshet-Keys.
func newAskingRelay(t *testing.T, keys *atomic.Value) *Relay {
	return newTestRelay(t, Config{Heartbeat: time.Hour, Access: access.Config{Ask: "http://app.example/", Transport: roundTripper(func(req *http.Request) (*http.Response, error) {
		if req.Header.Get("Freshet-Limits") != "keys" {
			t.Errorf("the request has %v", req.Header)
		}
		h := http.Header{"Freshet-Keys": keys.Load().([]string), "Cache-Control": {"no-store"}}
		return &http.Response{StatusCode: http.StatusOK, Header: h, Body: http.NoBody}, nil
	})}})
}

func TestKeysOfTheApplication(t *testing.T) {
	var keys atomic.Value
	r := newAskingRelay(t, &keys)
	publishKeys(t, r, "q", "a", "b", "c, d", "")
	for want, header := range map[string][]string{
		"[{a} {b} {c, d} {}]": nil, "[]": {""}, "[{a} {b}]": {"a , b"}, "[{b} {c, d}]": {"b", `c\, d`},
		"Freshet-Keys grants nothing: invalid escape": {`a,\b`},
	} {
		keys.Store(header)
		if got := keysOfPage(ask(r, "GET", "/events/q?from=oldest&format=json", "")); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", header, got, want)
		}
	}
}

// An answer with other keys ends a stream, and its client comes back to the state of its new keys.
func TestNewAnswerReplacesTheLimit(t *testing.T) {
	for _, before := range [][]string{nil, {"a"}} {
		for _, target := range []string{"/events/q?from=state", "/events?topic=q&topic=r&from=state", "/events/q?format=" + replication.Format} {
			mirror := strings.Contains(target, "format")
			if mirror && before != nil {
				continue
			}
			synctest.Test(t, func(t *testing.T) {
				var keys atomic.Value
				keys.Store(before)
				r := newAskingRelay(t, &keys)
				publishKeys(t, r, "q", "a", "b")
				publishKeys(t, r, "r", "a", "b")
				s, cancel, done := follow(r, target)
				defer cancel()
				time.Sleep(11 * time.Minute)
				if s.take(); r.Subscribers() == 0 {
					t.Fatal("an equal answer has ended the stream")
				}
				keys.Store([]string{"b"})
				time.Sleep(6 * time.Minute)
				if r.Subscribers() != 0 {
					t.Fatalf("%s continues", target)
				}
				if <-done; mirror {
					return
				}
				last := decode([]byte(s.take()))
				if len(last) != 1 || last[0].Type != sse.TypeAuth || string(last[0].Data) != `{"reason":"changed"}` {
					t.Fatalf("the stream ended with %+v", last)
				}
				got := keysOfPage(ask(r, "GET", target+"&format=json", "", "Last-Event-ID", last[0].ID))
				if strings.Count(got, "{b}") != max(1, strings.Count(target, "topic=")) || strings.Contains(got, "{a}") {
					t.Errorf("%s resumes with %s", target, got)
				}
			})
		}
	}
}

// A client that keeps a state gets it again if its renewed token grants other keys.
func TestRenewedTokenBringsTheState(t *testing.T) {
	const onlyA, onlyB = `{"read": ["r"], "grants": [{"topics": ["q"], "keys": ["a"]}]}`, `{"read": ["r"], "grants": [{"topics": ["q"], "keys": ["b"]}]}`
	const all = `{"read": ["*"]}`
	for _, c := range []struct{ target, before, after, want string }{
		{"/events/q?from=state", onlyA, onlyB, "[{b}]"},
		{"/events/q?from=state&every=1s&delta=true", onlyA, all, "[{a} {b}]"},
		{"/events?topic=r&topic=q&from=state", onlyA, onlyB, "[{c} {b}]"},
		{"/events/q?from=state", all, onlyB, "[{b}]"},
		// Other clients resume as always.
		{"/events/q?from=state", onlyA, onlyA, "[]"},
		{"/events/q?from=state", all, all, "[]"},
		{"/events/q?from=oldest", onlyA, onlyA, "[]"},
		{"/events/q?from=state&control=off", onlyA, onlyA, "[]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}})
			publishKeys(t, r, "q", "a", "b")
			publishKeys(t, r, "r", "c")
			s, cancel, done := follow(r, c.target, withClaim(t, c.before)...)
			defer cancel()
			<-done
			text := s.take()
			id, _, _ := strings.Cut(text[strings.LastIndex(text, "id: ")+len("id: "):], "\n")
			w := ask(r, "GET", c.target+"&format=json", "", append(withClaim(t, c.after), "Last-Event-ID", id)...)
			if got := keysOfPage(w); got != c.want || strings.Contains(w.Body.String(), `"reset"`) != (c.want != "[]") {
				t.Errorf("%+v: %s resumes with %s", c, id, w.Body)
			}
		})
	}
}

// An answer to another request of the same client reaches its open streams without their own question.
func TestNewAnswerReachesOpenStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys atomic.Value
		keys.Store([]string{"a"})
		r := newAskingRelay(t, &keys)
		go r.access.Run(t.Context())
		go r.watchAccess(t.Context())
		_, cancel, _ := follow(r, "/events/q")
		defer cancel()
		time.Sleep(time.Second)
		keys.Store([]string{"b"})
		ask(r, "HEAD", "/events/q", "")
		if time.Sleep(5 * time.Second); r.Subscribers() != 0 {
			t.Error("the stream continues")
		}
	})
}

func TestUsageLog(t *testing.T) {
	log := new(lines)
	r := serveRelay(t, Config{
		LogAuthenticated: true, Log: slog.New(slog.NewJSONHandler(log, nil)), Access: access.Config{Secret: testSecret, Public: []string{"open"}},
	})
	want := func(want string) {
		t.Helper()
		var got []map[string]any
		eventually(t, "it is logged", func() bool { got = log.take(t); return got != nil })
		if line := fmt.Sprintln(len(got), got[0]["subject"], got[0]["topics"], got[0]["keys"], got[0]["events"]); line != want+"\n" {
			t.Errorf("got %swant %s", line, want)
		}
	}
	publishKeys(t, r.Relay, "q", "a", "b", "c")
	ask(r.Relay, "GET", "/events/open?format=json", "")
	ask(r.Relay, "GET", "/events/q?format=json", "")
	ask(r.Relay, "GET", "/events?topic=open&topic=q&from=state&format=json", "", granting(t, `"a", "x/*"`)...)
	want("1 ada [open q] [* a,x/*] 1")

	socket := dialSocket(t, "ws://"+r.plain+"/events/q?from=state&keys=a", granting(t, `"a", "b", "d"`)...).want("open", "state", "a")
	socket.send(`{"keys": ["b", "c"]}`).want("b", "keys").conn.CloseNow()
	want("1 ada [q] [a,b] 2")

	for _, coding := range []string{"identity", "gzip"} { // streams that send the ring's bytes
		s, cancel, done := follow(r.Relay, "/events/"+coding, append(withClaim(t, `{"read": ["*"]}`), "Accept-Encoding", coding)...)
		var all []byte
		for n := 1; ; n++ {
			eventually(t, "it arrives", func() bool {
				all = append(all, s.take()...)
				return len(decode(plainText(t, all, coding))) == n
			})
			if n > 3 {
				break
			}
			publishNumbers(t, r.Relay, coding, n, n)
		}
		cancel()
		<-done
		want("1 ada [" + coding + "] [*] 3")
	}
}

// A keepingEngine hands its streams to the test.
type keepingEngine struct {
	push.Engine
	body push.Body
}

func (e *keepingEngine) Take(_ http.ResponseWriter, _ *http.Request, body push.Body, _ ...push.Fanout) error {
	e.body = body
	return nil
}

// BenchmarkGrantedDelivery compares streams that a grant limits to 50 of 1,000 keys with streams that
// ask for those keys. x-filtered must be at most 1.1.
func BenchmarkGrantedDelivery(b *testing.B) {
	r := newTestRelay(b, Config{Access: access.Config{Secret: testSecret}, Limits: Limits{AddressShare: 1}})
	var keys []string
	for i := range 50 {
		keys = append(keys, fmt.Sprint("S", i*20))
	}
	list, _ := json.Marshal(keys)
	var streams [2][]push.Body
	for range 500 {
		for kind, c := range [][2]string{{"?keys=" + strings.Join(keys, ","), `{"read": ["q"]}`}, {"", `{"grants": [{"topics": ["q"], "keys": ` + string(list) + `}]}`}} {
			e, req := &keepingEngine{Engine: r.blocking}, httptest.NewRequest("GET", "/events/q"+c[0], nil)
			req.Header.Set("Authorization", withClaim(b, c[1])[1])
			r.handler(e).ServeHTTP(httptest.NewRecorder(), req)
			defer e.body.Close(nil)
			pull(e.body, 16<<10)
			streams[kind] = append(streams[kind], e.body)
		}
	}
	var took [2]time.Duration
	for n := 0; b.Loop(); n++ {
		for i := range 20 {
			mustPublish(b, r, "q", sse.Event{Key: fmt.Sprint("S", (n*20+i)%1000), Data: []byte(`{"price":231.4}`)})
		}
		for _, kind := range []int{n % 2, 1 - n%2} {
			began := time.Now()
			for _, s := range streams[kind] {
				if p, _ := s.Next(16 << 10); len(p) == 0 {
					b.Fatal("no delivery")
				}
			}
			took[kind] += time.Since(began)
		}
	}
	b.ReportMetric(float64(took[1])/float64(took[0]), "x-filtered")
}
