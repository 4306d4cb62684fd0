package relay

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/origin/sse"
	"freshet/relay/access"
	"freshet/relay/push"
)

const readsAll = `{"read": ["*"]}`

// resumePage returns the id of the page after an id, and its keys, gap and resets as text.
func resumePage(t *testing.T, r *Relay, target, id string, login []string) (next, summary string) {
	t.Helper()
	w := ask(r, "GET", target+"&format=json", "", append(login, "Last-Event-ID", id)...)
	var page struct {
		ID    string
		Gap   json.RawMessage
		Reset []string
	}
	if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || w.Code != http.StatusOK {
		t.Fatalf("%s after %s: %d %s", target, id, w.Code, w.Body)
	}
	return page.ID, fmt.Sprintf("%s reset %v%s", keysOfPage(w), page.Reset, string(page.Gap))
}

func wantResume(t *testing.T, r *Relay, target, id string, login []string, want string) (next string) {
	t.Helper()
	next, got := resumePage(t, r, target, id, login)
	if got != want {
		t.Errorf("%s after %s: got %s, want %s", target, id, got, want)
	}
	return next
}

func TestOnlyLimitedStatesHaveMarkedIDs(t *testing.T) {
	r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}})
	mustPublish(t, r, "q", sse.Event{ID: "first", Key: "a", Data: []byte("1")})
	marked, _ := resumePage(t, r, "/events/q?from=state", "", granting(t, `"a"`))
	mustPublish(t, r, "q", sse.Event{ID: "second", Key: "a", Data: []byte("2")})
	for _, c := range []struct {
		query, id string
		login     []string
	}{
		{"from=state", "first", withClaim(t, readsAll)},
		{"from=oldest", "first", granting(t, `"a"`)},
		{"from=state&control=off", "first", granting(t, `"a"`)},
		{"from=state&control=bare", "first", granting(t, `"a"`)},
		{"from=oldest", marked, granting(t, `"a", "b"`)},
		{"from=state&control=off", marked, granting(t, `"a", "b"`)},
	} {
		body := ask(r, "GET", "/events/q?format=json&"+c.query, "", append(c.login, "Last-Event-ID", c.id)...).Body.String()
		if !strings.HasPrefix(body, `{"events":[{"topic":"q","id":"second","key":"a","data":"2",`) || strings.Contains(body, "~") {
			t.Errorf("%s after %s: %s", c.query, c.id, body)
		}
	}
}

func TestUnmarkedIDBringsALimitedStateOnce(t *testing.T) {
	r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}})
	publishKeys(t, r, "q", "a", "b")
	position := mustPublish(t, r, "q", sse.Event{Key: "c", Data: []byte("c")})
	own := mustPublish(t, r, "q", sse.Event{ID: strings.Repeat("x", sse.MaxID), Key: "d", Data: []byte("d")})
	for _, id := range []string{position, own} {
		id = wantResume(t, r, "/events/q?from=state", id, granting(t, `"a"`), "[{a}] reset [q]")
		wantResume(t, r, "/events/q?from=state", id, granting(t, `"a"`), "[] reset []")
	}
}

// A feed from another relay gives its events ids that look marked.
func TestPublishersIDThatLooksMarked(t *testing.T) {
	r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}})
	publishKeys(t, r, "upstream", "a")
	id, _ := resumePage(t, r, "/events/upstream?from=state", "", withClaim(t, `{"grants": [{"topics": ["*"], "keys": ["a"]}]}`))
	id = "1" + id[1:] // of another epoch
	mustPublish(t, r, "q", sse.Event{ID: id, Key: "a", Data: []byte("a")})
	publishKeys(t, r, "q", "b")
	wantResume(t, r, "/events/q?from=state", id, withClaim(t, readsAll), "[{b}] reset []")
	wantResume(t, r, "/events/q?from=state", id, granting(t, `"a"`), "[{a}] reset [q]")
}

func TestAppendedTopicKeepsAMarkedID(t *testing.T) {
	r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}})
	login := withClaim(t, `{"grants": [{"topics": ["*"], "keys": ["q", "r", "s"]}]}`)
	target, id := "/events?from=state", ""
	for _, name := range []string{"q", "r", "s"} {
		publishKeys(t, r, name, name, "other")
		target += "&topic=" + name
		id = wantResume(t, r, target, id, login, "[{"+name+"}] reset []")
	}
}

func TestEndedTopicHasTheStateOfAnotherLogin(t *testing.T) {
	r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}})
	publishKeys(t, r, "q", "a", "b")
	if w := ask(r, "POST", "/events/q?end=true", "last", withClaim(t, `{"publish": ["q"]}`)...); w.Code != http.StatusCreated {
		t.Fatal(w.Code, w.Body)
	}
	const target = "/events/q?from=state"
	id := wantResume(t, r, target, "", granting(t, `"a"`), "[{a}] reset []")
	id = wantResume(t, r, target, id, granting(t, `"a"`), "[] reset []")
	if w := ask(r, "GET", target, "", append(granting(t, `"a"`), "Last-Event-ID", id)...); w.Code != http.StatusNoContent {
		t.Errorf("the same limit gets %d %s", w.Code, w.Body)
	}
	id = wantResume(t, r, target, id, granting(t, `"b"`), "[{b}] reset [q]")
	wantResume(t, r, target, id, withClaim(t, readsAll), "[{a} {b}] reset [q]")
}

// BenchmarkMarkedDelivery compares limited streams with from=state, whose ids are marked, with limited
// streams whose ids are those of the log, as all were in 0.3.0. x-unmarked must be at most 1.1.
func BenchmarkMarkedDelivery(b *testing.B) {
	for _, ids := range []string{"positions", "publisher"} {
		b.Run(ids, func(b *testing.B) { benchmarkMarkedDelivery(b, ids == "publisher") })
	}
}

func benchmarkMarkedDelivery(b *testing.B, ownIDs bool) {
	r := newTestRelay(b, Config{Access: access.Config{Secret: testSecret}, Limits: Limits{AddressShare: 1}})
	var keys []string
	for i := range 50 {
		keys = append(keys, fmt.Sprintf(`"S%d"`, i*20))
	}
	login := granting(b, strings.Join(keys, ","))
	var streams [2][]push.Body
	for range 500 {
		for kind, from := range []string{"live", "state"} {
			engine, req := &keepingEngine{Engine: r.blocking}, httptest.NewRequest("GET", "/events/q?from="+from, nil)
			req.Header.Set(login[0], login[1])
			r.handler(engine).ServeHTTP(httptest.NewRecorder(), req)
			defer engine.body.Close(nil)
			pull(engine.body, 16<<10)
			streams[kind] = append(streams[kind], engine.body)
		}
	}
	var ratios []float64
	for n := 0; b.Loop(); n++ {
		for i := n * 20; i < (n+1)*20; i++ {
			e := sse.Event{Key: fmt.Sprint("S", i%1000), Data: []byte(`{"price":231.4}`)}
			if ownIDs {
				e.ID = fmt.Sprint("tick-", i)
			}
			mustPublish(b, r, "q", e)
		}
		var took [2]time.Duration
		for _, kind := range []int{n % 2, 1 - n%2} {
			began := time.Now()
			for _, s := range streams[kind] {
				if p, _ := s.Next(16 << 10); len(p) == 0 {
					b.Fatal("no delivery")
				}
			}
			took[kind] = time.Since(began)
		}
		ratios = append(ratios, float64(took[1])/float64(took[0]))
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "x-unmarked") // the median, since a round can lose its processor
}
