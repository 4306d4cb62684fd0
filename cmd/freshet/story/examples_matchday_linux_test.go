package story

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"freshet/cmd/freshet/internal/tools/caches"
	"freshet/origin"
)

// paid begins every value that only paying viewers may get.
const paid = "PAID"

// The guides for lists, tiers, React and CDNs make one site together: the cache serves the list, the
// relay serves paying viewers, and no paid value gets to anybody else.
//
//	browsers ── front ── cache ── back ── relay
//	    └──────────────── direct ───────────┘
func TestMatchdayExample(t *testing.T) {
	t.Parallel()
	dir := buildExamples(t)
	// Varnish streams. nginx holds each segment back. They take turns, because each needs three browsers.
	t.Run("varnish", func(t *testing.T) { testMatchday(t, dir, caches.Varnish, "2s") })
	t.Run("nginx", func(t *testing.T) { testMatchday(t, dir, caches.Nginx, "1s") })
}

func testMatchday(t *testing.T, dir string, kind caches.Kind, segment string) {
	relay := startRelay(t, "-config", examplesSource+"/matchday/relay.yaml", "-plain", "127.0.0.1:0").URL("plain")
	back := newWiretap(t, relay)
	front := newWiretap(t, startCache(t, kind, "", back.url)())
	direct := newWiretap(t, relay)
	site, _ := serveExample(t, dir, "matchday", "CACHE_URL="+front.url, "FRESHET_URL="+direct.url, "SEGMENT="+segment)
	summary := func(match, score, status string) {
		t.Helper()
		const format = `{"home":%q,"away":"away","score":%q,"status":%q,"odds":"%s odds"}`
		request(t, "POST", relay+"/events/matches/"+match+"?key=summary", fmt.Sprintf(format, match, score, status, paid))
	}
	comment := func(text string) {
		t.Helper()
		request(t, "POST", relay+"/events/matches/eng/1?key=commentary", text)
	}
	summary("eng/1", "0:0", "live")
	summary("esp/1", "0:0", "live")
	comment(paid + " kick-off")
	eventually(t, "the server renders the list", func() (string, bool) {
		html := bodyOf(t, site, "")
		return html, strings.Count(html, "<li>") == 2
	})

	// Each viewer has a browser, since tabs would share their stream and their cookies.
	var viewers []*siteTab
	for range 3 {
		viewers = append(viewers, &siteTab{t, startBrowser(t)(site)})
	}
	payer, anonymous := viewers[0], viewers[1:]
	allShow := func(rows ...string) {
		t.Helper()
		for _, tab := range viewers {
			tab.shows("li", rows...)
			tab.await("the list is current", `getComputedStyle(document.querySelector("ul")).opacity == 1`)
		}
	}
	summary("eng/1", "1:0", "live")
	allShow("eng/1 1:0 away", "esp/1 0:0 away")
	for _, tab := range viewers {
		tab.run(`document.querySelector("li button").click()`)
		tab.shows("p", "Pay to read the commentary.")
	}
	if got := direct.exchanges(); len(got) > 0 {
		t.Errorf("before anybody has paid, the relay gets %s %s directly", got[0].method, got[0].target)
	}

	payer.run(`plan.click()`)
	payer.shows("blockquote", paid+" kick-off")
	comment(paid + " goal")
	payer.shows("blockquote", paid+" goal")

	// Three viewers, the paying one among them, cost the relay one request for each segment.
	asked, passed := len(front.exchanges()), len(back.exchanges())
	eventually(t, "the viewers have read five segments each", func() (string, bool) {
		n := len(front.exchanges()) - asked
		return fmt.Sprint(n, " requests"), n >= 5*len(viewers)
	})
	asked, passed = len(front.exchanges())-asked, len(back.exchanges())-passed
	t.Logf("%d requests to the cache became %d to the relay", asked, passed)
	if passed == 0 || 2*passed > asked {
		t.Error("want about a third of them")
	}

	summary("esp/1", "0:0", "finished")
	allShow("eng/1 1:0 away")
	summary("eng/1", "2:0", "finished")
	allShow("No matches right now.")
	payer.shows("section:not(.marked) h2", "eng/1 2:0 away")
	payer.run(`plan.click()`)
	payer.shows("blockquote")
	for _, tab := range anonymous {
		tab.shows("blockquote, p", "Pay to read the commentary.")
	}
	if html := bodyOf(t, site, ""); strings.Contains(html, paid) {
		t.Errorf("the server renders a paid value: %s", html)
	}

	// All that anonymous viewers got from the relay came through the cache.
	var cached, personal string
	for _, e := range front.exchanges() {
		if e.method != "GET" || e.hasToken || !strings.HasPrefix(e.target, "/events/scores/today?") {
			t.Errorf("the cache gets %s %s (with a token: %t)", e.method, e.target, e.hasToken)
		}
		cached += e.text()
	}
	if !strings.Contains(cached, "1:0") || strings.Contains(cached, paid) {
		t.Errorf("the cache should serve scores and no paid value, and has served:\n%s", cached)
	}
	for _, e := range direct.exchanges() {
		isAuthorized := e.hasToken || e.method == "OPTIONS"
		if !isAuthorized || !strings.HasPrefix(e.target, "/events/matches/eng/1?") {
			t.Errorf("the relay gets %s %s directly (with a token: %t)", e.method, e.target, e.hasToken)
		}
		personal += e.text()
	}
	if !strings.Contains(personal, paid+" goal") {
		t.Errorf("the relay has served directly:\n%s", personal)
	}
	wantPaidValuesUncached(t, front.url)
}

// wantPaidValuesUncached plays a page that sends its token to the cache by mistake.
func wantPaidValuesUncached(t *testing.T, cache string) {
	token, err := origin.Token{Read: []string{"matches/*"}, Expires: time.Now().Add(time.Hour)}.Sign(examplesSecret)
	if err != nil {
		t.Fatal(err)
	}
	for _, query := range []string{"segment=1s", "format=json"} {
		target := cache + "/events/matches/eng/1?from=state&" + query
		if got := bodyOf(t, target, token); !strings.Contains(got, paid) {
			t.Errorf("with a token, %s is %q", query, got)
		}
		if got := bodyOf(t, target, ""); strings.Contains(got, paid) {
			t.Errorf("without a token, %s is %q", query, got)
		}
	}
}

// The example's relay has the list guide's view, and the tiers guide's secret and publish token.
func TestMatchdayCombinesTheGuides(t *testing.T) {
	config := readDoc(t, "examples/matchday/relay.yaml")
	for guide, settings := range map[string]string{
		"list-and-details.md": "(?s)\n(views:.*?)```",
		"tiers.md":            "(?s)\n(  secret:.*?)history:",
	} {
		m := regexp.MustCompile(settings).FindStringSubmatch(readDoc(t, "guides/"+guide))
		if m == nil || !strings.Contains(config, m[1]) {
			t.Errorf("the example lacks the settings of %s: %q", guide, m)
		}
	}
}

// A wiretap is an HTTP proxy that records the requests for events, and their responses.
type wiretap struct {
	url string

	mu       sync.Mutex
	recorded []*tappedExchange
}

type tappedExchange struct {
	method, target string
	hasToken       bool
	isGzip         bool
	body           []byte // of the response, so far
}

func newWiretap(t *testing.T, to string) *wiretap {
	target, err := url.Parse(to)
	if err != nil {
		t.Fatal(err)
	}
	w := new(wiretap)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = &http.Transport{DisableCompression: true, DisableKeepAlives: true}
	proxy.FlushInterval = -1
	proxy.ErrorLog = log.New(io.Discard, "", 0) // viewers leave in the middle of responses
	proxy.ModifyResponse = w.record
	server := httptest.NewServer(proxy)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	w.url = server.URL
	return w
}

func (w *wiretap) record(res *http.Response) error {
	req := res.Request
	if !strings.HasPrefix(req.URL.Path, "/events") {
		return nil
	}
	e := &tappedExchange{
		method:   req.Method,
		target:   req.URL.RequestURI(),
		hasToken: req.Header.Get("Authorization") != "",
		isGzip:   res.Header.Get("Content-Encoding") == "gzip",
	}
	res.Body = &tappedBody{res.Body, w, e}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.recorded = append(w.recorded, e)
	return nil
}

// exchanges returns a copy of what was recorded so far.
func (w *wiretap) exchanges() (all []tappedExchange) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.recorded {
		all = append(all, *e)
	}
	return all
}

// text returns as much of the response as has arrived, decompressed.
func (e tappedExchange) text() string {
	if !e.isGzip {
		return string(e.body)
	}
	reader, err := gzip.NewReader(bytes.NewReader(e.body))
	if err != nil {
		return "" // not even its header has arrived
	}
	text, _ := io.ReadAll(reader) // it may not have ended
	return string(text)
}

type tappedBody struct {
	io.ReadCloser
	tap      *wiretap
	exchange *tappedExchange
}

func (b *tappedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.tap.mu.Lock()
	defer b.tap.mu.Unlock()
	b.exchange.body = append(b.exchange.body, p[:n]...)
	return n, err
}

// bodyOf returns the body of the response to a GET.
func bodyOf(t *testing.T, url, token string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), "GET", url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}
