package story

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// A site has pages that follow topics with /freshet.js. They reach the relay through the site's own proxy, over HTTP/1.1.
type site struct {
	t       *testing.T
	relay   string
	proxy   *httptest.Server
	openTab func(url string) browserTab
	down    atomic.Bool  // the proxy answers 502
	silent  atomic.Bool  // the proxy passes nothing on, and the streams that miss something stay silent
	streams atomic.Int32 // that go through it now
	frozen  chan func()  // a request for /frozen calls one, and is answered when it returns
}

func newSite(t *testing.T, relay string) *site {
	s := &site{t: t, relay: relay, openTab: startBrowser(t), frozen: make(chan func(), 1)}
	target, err := url.Parse(relay)
	if err != nil {
		t.Fatal(err)
	}
	behind := httputil.NewSingleHostReverseProxy(target)
	behind.FlushInterval = -1
	behind.ErrorLog = log.New(io.Discard, "", 0) // a tab that is closed is no error
	s.proxy = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/":
			w.Header().Set("Content-Type", "text/html")
			fmt.Fprint(w, sitePage)
		case r.URL.Path == "/frozen":
			(<-s.frozen)()
		case s.down.Load():
			http.Error(w, "<html>\n\n<p>Bad gateway\n\n", http.StatusBadGateway)
		default:
			if strings.HasPrefix(r.URL.Path, "/events") {
				s.streams.Add(1)
				defer s.streams.Add(-1)
			}
			behind.ServeHTTP(&silencer{ResponseWriter: w, silent: &s.silent}, r)
		}
	}))
	t.Cleanup(s.proxy.Close)
	t.Cleanup(s.proxy.CloseClientConnections)
	return s
}

// A silencer is a response that falls silent for good once it has lost a write.
type silencer struct {
	http.ResponseWriter
	silent *atomic.Bool
	isDead bool
}

func (s *silencer) Write(b []byte) (int, error) {
	s.isDead = s.isDead || s.silent.Load()
	if s.isDead {
		return len(b), nil
	}
	return s.ResponseWriter.Write(b)
}

func (s *silencer) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// sitePage follows what its fragment says: the arguments of follow.
const sitePage = `<!doctype html><meta charset="utf-8"><title>A site</title><script type="module">
import { follow } from "/freshet.js";
const [topics, options, without] = JSON.parse(decodeURIComponent(location.hash.slice(1)));
if (without) Object.defineProperty(navigator, without, { value: undefined });
window.seen = [];
window.statuses = [];
window.following = follow(topics, options).on("status", status => statuses.push(status));
for (const type of ["message", "goal", "gap", "freshet.state", "freshet.end"]) {
  following.on(type, ({ topic, type, data }) => seen.push([topic, type, typeof data == "string" ? data : JSON.stringify(data)].join(" ")));
}
</script>`

// A siteTab is a tab with one of the site's pages.
type siteTab struct {
	t *testing.T
	browserTab
}

// open opens a tab that calls follow with these arguments.
func (s *site) open(arguments ...any) *siteTab {
	s.t.Helper()
	hash, err := json.Marshal(arguments)
	if err != nil {
		s.t.Fatal(err)
	}
	return &siteTab{s.t, s.openTab(s.proxy.URL + "/#" + url.PathEscape(string(hash)))}
}

// strings returns the value of an expression that is an array of strings.
func (tab *siteTab) strings(expression string) (all []string) {
	tab.t.Helper()
	if err := json.Unmarshal([]byte(tab.evaluate("JSON.stringify("+expression+")")), &all); err != nil {
		tab.t.Fatal(err)
	}
	return all
}

func (tab *siteTab) await(what, expression string) {
	tab.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); tab.evaluate("String("+expression+")") != "true"; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			tab.t.Fatalf("waited in vain until %s: %s\nThe page shows: %.2000s", what, expression, tab.evaluate("document.body.innerText"))
		}
	}
}

// wants waits until the tab has seen as many events, and compares them.
func (tab *siteTab) wants(events ...string) {
	tab.t.Helper()
	tab.await("the events are here", fmt.Sprintf("seen.length >= %d", len(events)))
	if diff := cmp.Diff(events, tab.strings("seen")); diff != "" {
		tab.t.Errorf("events lost, doubled or out of order (-published +seen):\n%s", diff)
	}
}

// freeze stops all that a tab does, as phones do with those in the background, until thaw is called.
func (s *site) freeze(tab *siteTab) (thaw func()) {
	s.t.Helper()
	frozen, thawed := make(chan struct{}), make(chan struct{})
	s.frozen <- func() {
		close(frozen)
		select {
		case <-thawed:
		case <-s.t.Context().Done():
		}
	}
	if *inFirefox { // it runs a tab's other tasks during a synchronous request, so the tab spins for a fixed time
		close(thawed)
		tab.run(`fetch("/frozen").then(() => { for (const end = Date.now() + 15e3; Date.now() < end; ); })`)
		<-frozen
		return func() {}
	}
	tab.run(`setTimeout(() => {
		const request = new XMLHttpRequest();
		request.open("GET", "/frozen", false); // the tab waits for the answer
		request.send();
	})`)
	<-frozen
	return func() { close(thawed) }
}

// publish publishes numbers to a topic, and returns what pages see of them.
func (s *site) publish(topic string, from, to int) (events []string) {
	s.t.Helper()
	for i := from; i <= to; i++ {
		answer, err := http.Post(fmt.Sprintf("%s/events/%s?key=%d", s.relay, topic, i%3), "", strings.NewReader(fmt.Sprint(i)))
		if err != nil {
			s.t.Fatal(err)
		}
		if text, _ := io.ReadAll(answer.Body); answer.StatusCode != http.StatusCreated {
			s.t.Fatalf("publishing %d: %s %s", i, answer.Status, text)
		}
		answer.Body.Close()
		events = append(events, fmt.Sprintf("%s message %d", topic, i))
	}
	return events
}

// One stream serves all tabs, whichever of them are closed or stopped, and each gets every event once.
func TestScriptSharesAStream(t *testing.T) {
	t.Parallel()
	s := newSite(t, startProgram(t, "-dev", "-plain", "127.0.0.1:0", "-admin", "off", "-set", "retry=50ms", "-set", "drain=100ms").URL("plain"))
	all := s.publish("news", 1, 5)
	options := map[string]any{"from": "oldest"}

	first := s.open("news", options)
	first.wants(all...)
	second, third := s.open("news", options), s.open("news", options)
	second.wants(all...)
	third.wants(all...)
	all = append(all, s.publish("news", 6, 10)...)
	for _, tab := range []*siteTab{first, second, third} {
		tab.wants(all...)
	}
	s.awaitStreams(1) // two overlap while a visible tab takes over

	first.close() // it read for the others
	all = append(all, s.publish("news", 11, 20)...)
	second.wants(all...)
	third.wants(all...)

	thaw := s.freeze(second)
	all = append(all, s.publish("news", 21, 30)...)
	third.wants(all...)
	fourth := s.open("news", options)
	fourth.wants(all...)
	thaw()
	all = append(all, s.publish("news", 31, 40)...)
	for _, tab := range []*siteTab{second, third, fourth} {
		tab.wants(all...)
	}
	s.awaitStreams(1)
}

// Three tabs with four topics each work at once over HTTP/1.1, though a browser opens no more than six connections to a host. When the proxy
// fails for a while, which ends an EventSource for ever, they come back by themselves.
func TestScriptComesBack(t *testing.T) {
	t.Parallel()
	s := newSite(t, startProgram(t, "-dev", "-plain", "127.0.0.1:0", "-admin", "off", "-set", "retry=50ms", "-set", "drain=100ms").URL("plain"))
	var tabs []*siteTab
	for i := range 3 {
		tab := s.open([]string{"news", fmt.Sprint("a/", i), fmt.Sprint("b/", i), fmt.Sprint("c/", i)})
		tab.await("the tab is live", `statuses.at(-1) == "live"`)
		tabs = append(tabs, tab)
	}
	seen := s.publish("news", 1, 2)
	for _, tab := range tabs {
		tab.wants(seen...)
	}

	s.down.Store(true)
	s.proxy.CloseClientConnections()
	for _, tab := range tabs {
		tab.await("the tab waits", `statuses.at(-1) == "waiting"`)
	}
	time.Sleep(6 * time.Second) // as long as a proxy takes to start again
	seen = append(seen, s.publish("news", 3, 4)...)
	s.down.Store(false)
	for i, tab := range tabs {
		tab.await("the tab is live again", `statuses.at(-1) == "live"`)
		tab.wants(seen...)
		tab.wants(append(seen, s.publish(fmt.Sprint("c/", i), 5, 6)...)...)
	}
}

// Each topic of a stream has its own state, and its own end.
func TestScriptTellsTopicsApart(t *testing.T) {
	t.Parallel()
	s := newSite(t, startProgram(t, "-dev", "-plain", "127.0.0.1:0", "-admin", "off", "-set", "retry=50ms", "-set", "drain=100ms").URL("plain"))
	s.publish("a", 1, 4)
	s.publish("b", 5, 5)
	want := []string{"a freshet.state {\"topic\":\"a\"}", "a message 2", "a message 3", "a message 4", "b freshet.state {\"topic\":\"b\"}", "b message 5"}
	first := s.open([]string{"a", "b"}, map[string]any{"from": "state"})
	first.wants(want...)
	for i, without := range []string{"", "locks"} {
		tab := s.open([]string{"a", "b"}, map[string]any{"from": "state"}, without)
		tab.wants(want...)
		s.awaitStreams(int32(1 + i))
	}
	live := append(want, s.publish("a", 5, 5)...)
	first.wants(live...)
	s.open([]string{"a", "b"}, map[string]any{"from": "state"}).wants(slices.Delete(slices.Clone(live), 1, 2)...) // event 5 has the key of event 2

	paced := map[string]any{"from": "state", "every": "1s"}
	leaves, stays := s.open([]string{"b", "a"}, paced), s.open([]string{"b", "a"}, paced)
	stays.await("a paced tab has the state", "seen.length == 6")
	leaves.close()
	live = append(live, s.publish("a", 6, 20)...)
	stays.await("a paced tab has the newest event of each key", `["18", "19", "20"].every(n => seen.includes("a message " + n))`)
	live = append(live, s.publish("a", 21, 21)...)

	for _, topic := range []string{"a", "b"} {
		request, _ := http.NewRequest(http.MethodDelete, s.relay+"/events/"+topic, nil)
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
	}
	first.wants(append(live, `a freshet.end {"topic":"a"}`, `b freshet.end {"topic":"b"}`)...)
	first.await("all have ended", `statuses.at(-1) == "ended"`)
}

// The script renews a login that ends, and says so when the relay refuses.
func TestScriptLogsIn(t *testing.T) {
	t.Parallel()
	relay := startRelay(t, "-plain", "127.0.0.1:0", "-set", "access.secret="+storySecret)
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("node is not installed")
	}
	ctx, cancel := context.WithTimeout(t.Context(), hangLimit)
	defer cancel()
	page := exec.CommandContext(ctx, "node", "testdata/script/login.mjs", "../../../relay/script/freshet.js", relay.URL("plain"))
	page.Env = append(os.Environ(), "SECRET="+storySecret)
	if out, err := page.CombinedOutput(); err != nil || !strings.HasSuffix(string(out), "fine\n") {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestScriptNamesTheLimitOfSix(t *testing.T) {
	t.Parallel()
	s := newSite(t, startRelay(t, "-plain", "127.0.0.1:0").URL("plain"))
	tab := s.open("first")
	tab.run(`window.reasons = [];
		import("/freshet.js").then(({ follow }) => {
			for (let n = 0; n < 20; n++) follow("match/" + n, { transport: "sse" }).on("status", (_, reason) => reasons.push(reason));
		})`)
	tab.await("a reason names the limit", `reasons.some((reason) => reason?.includes("only six streams"))`)
}
