package story

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/trace"
)

const (
	traceToken  = "the-admin-token-of-this-test"
	traceSecret = "s3cr3t-of-the-provider"
)

// The provider's messages have the shapes {s, price} for a whole value and {s, change} for a patch. The
// second view renames topics and keys, and the third takes so long that it falls behind.
const traceSettings = `
feeds:
  - url: PROVIDER/quotes?apikey=` + traceSecret + `
    topic: quotes
    transform: 'select(.price) | {key: .s, data: {price}}'
  - url: PROVIDER/books
    topic: books
    transform: 'if .lost then {gap: true} else {key: .s, data: (.price // .change | {price: .}), merge: (.change != null)} end'
  - template: PROVIDER/template/{name}
    prefix: lazy/
views:
  - {match: quotes, prefix: copy/}
  - {match: copy/*, prefix: by/, transform: '{topic: "by/\($key[:1])", key: "us:\($key)", data: .}'}
  - {match: orders, prefix: slow/, transform: '([limit(20000; repeat(1))] | add) as $n | {key: $key, data: .}'}
  - {match: scores, prefix: late/, delay: 1h}
topics:
  events: 10000
  rules:
    - {match: scores, event_timeout: 1s}
`

// A traceProvider sends each key regularly, until its faults begin.
type traceProvider struct {
	faulty    atomic.Bool
	templates atomic.Int32 // requests
}

func (p *traceProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/template/") {
		p.templates.Add(1)
	}
	w.Header().Set("Content-Type", "text/event-stream")
	send := func(format string, args ...any) { fmt.Fprintf(w, "data: "+format+"\n\n", args...) }
	hasLost := false
	for tick, n := time.Tick(100*time.Millisecond), 1; r.Context().Err() == nil; n++ {
		switch faulty := p.faulty.Load(); {
		case r.URL.Path == "/quotes" && !faulty:
			send(`{"s":"AAPL","price":%d}`, n)
			send(`{"s":"MSFT","price":%d}`, n)
		case r.URL.Path == "/quotes": // AAPL is gone, and the field of MSFT has another name
			send(`{"s":"MSFT","px":%d,"echo":"%s %s[2J"}`, n, traceSecret, "\u009b")
		case !faulty:
			send(`{"s":"BTC","price":%d}`, n)
		case !hasLost:
			send(`{"lost":true}`)
			hasLost = true
		default:
			send(`{"s":"BTC","change":%d}`, n)
		}
		send(`{"s":"SPY","price":%d}`, n)
		w.(http.Flusher).Flush()
		<-tick
	}
}

// runTrace runs the command, and returns all that it prints.
func runTrace(t *testing.T, adminURL, token string, args ...string) (string, error) {
	t.Helper()
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), path, append([]string{"trace", "-admin", adminURL}, args...)...)
	cmd.Env = append(os.Environ(), "FRESHET_ADMIN_TOKEN="+token)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func postTo(t *testing.T, url, contentType, body string) {
	t.Helper()
	response, err := http.Post(url, contentType, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode >= 300 {
		t.Fatalf("POST %s: %s", url, response.Status)
	}
}

// Five causes of a stale value are planted in a cluster. A relay that owns nothing and pulls nothing names each.
func TestTraceNamesCauses(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	if _, err := build(); err != nil {
		t.Fatal(err)
	}
	provider := &traceProvider{}
	server := httptest.NewServer(provider)
	t.Cleanup(server.Close)
	file := t.TempDir() + "/freshet.yaml"
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(traceSettings, "PROVIDER", server.URL)), 0o600); err != nil {
		t.Fatal(err)
	}
	settings, err := config.Load(config.Layers{File: file})
	if err != nil {
		t.Fatal(err)
	}
	shared := func(c *config.Config) { c.Views, c.Topics = settings.Views, settings.Topics }
	s := newClusterStage(t, 2, shared, func(c *config.Config) { c.Feeds = settings.Feeds })
	edge := s.join("edge", shared, func(c *config.Config) { c.Cluster.Role, c.Listen.AdminToken = "edge", traceToken })
	operator := admin.WithToken(t.Context(), traceToken)
	edge.read = func(path string, answer any) bool { return admin.Get(operator, edge.admin, path, answer) == nil }
	s.awaitMembers(3)
	hub := s.members[0]

	// await returns what the command prints once it names a cause.
	await := func(topic, key string, code trace.Code) (out string) {
		t.Helper()
		eventually(t, fmt.Sprintf("the cause %s for %s in %s", code, key, topic), func() (string, bool) {
			var result trace.Trace
			if !edge.ask("/trace?"+trace.Query{Topic: topic, Key: key}.Encode(), &result) || result.Cause.Code != code {
				return fmt.Sprintf("%+v", result.Cause), false
			}
			out, _ = runTrace(t, edge.admin, traceToken, topic, key)
			isComplete := !strings.Contains(out, "incomplete") // a busy relay can miss its second
			return out, isComplete && strings.Contains(out, fmt.Sprintf("Likely cause (%s)", code))
		})
		t.Log("\n" + out)
		return out
	}
	mustHave := func(out string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
				t.Errorf("the trace lacks %q:\n%s", part, out)
			}
		}
	}
	await("by/A", "us:AAPL", trace.None)
	await("by/M", "us:MSFT", trace.None)
	await("books", "BTC", trace.None)

	provider.faulty.Store(true)
	postTo(t, hub.url+"/events/scores?key=a%26b+%22c%22", "", "1:0\x1b[2J")
	postTo(t, hub.url+"/events/orders", "text/event-stream", strings.Repeat("key: o1\ndata: 1\n\n", 5000))

	mustHave(await("slow/orders", "o1", trace.ViewLag), "view orders -> slow/*", "overdue")
	erase(t, hub.url+"/events/orders") // ends the view's work

	mustHave(await("books", "BTC", trace.Withheld), "marks gap, partial", `withheld: {"s":"BTC","change":`)
	mustHave(await("scores", `a&b "c"`, trace.Publisher), `value 1:0\u001b[2J`, "marks source down", "The publisher is quiet")
	mustHave(await("late/scores", `a&b "c"`, trace.ViewDelay), "value none", "Further back: The publisher is quiet")
	mustHave(await("by/A", "us:AAPL", trace.Provider),
		`topic by/A, key "us:AAPL"`, `topic copy/quotes, key "AAPL"`, `topic quotes, key "AAPL"`, "status up", `has not sent "AAPL"`)
	out := await("by/M", "us:MSFT", trace.Transform)
	mustHave(out, `no output: {"s":"MSFT","px":`, `"echo":"[redacted] \u009b[2J"`)
	if n := strings.Count(out, "no output: "); n != 5 {
		t.Errorf("%d messages in:\n%s", n, out)
	}
	await("by/S", "us:SPY", trace.None)

	eventually(t, "-json prints three steps, and no control character", func() (string, bool) {
		out, err := runTrace(t, edge.admin, traceToken, "-json", "by/M", "us:MSFT")
		var result trace.Trace
		isValid := err == nil && json.Unmarshal([]byte(out), &result) == nil
		return out, isValid && len(result.Steps) == 3 && strings.Contains(out, `\u009b`) && !strings.Contains(out, "\u009b")
	})

	// A trace opens no topic, and starts no template's pull.
	await("lazy/x", "k", trace.NotPulled)
	for _, c := range []struct{ admin, token, topic, want string }{
		{edge.admin, traceToken, "nowhere", "no relay has the topic nowhere"},
		{edge.admin, traceToken, "a//b", "empty segment"},
		{edge.admin, "", "quotes", "set FRESHET_ADMIN_TOKEN"},
	} {
		eventually(t, "an error with "+c.want, func() (string, bool) {
			out, err := runTrace(t, c.admin, c.token, c.topic, "k")
			return out, err != nil && strings.Contains(out, c.want)
		})
	}
	exists := func(m *member) bool {
		_, lazy := m.topic("lazy/x")
		_, nowhere := m.topic("nowhere")
		return lazy || nowhere
	}
	if provider.templates.Load() > 0 || slices.ContainsFunc(s.members, exists) {
		t.Errorf("a trace has opened a topic, or made %d requests for a template", provider.templates.Load())
	}
}

func erase(t *testing.T, url string) {
	t.Helper()
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodDelete, url+"?forget=true", nil)
	response, err := http.DefaultClient.Do(request)
	if err != nil || response.StatusCode >= 300 {
		t.Fatal(response, err)
	}
	response.Body.Close()
}

func TestTraceAtMirror(t *testing.T) {
	t.Parallel()
	upstream := startProgram(t, plainFlags("127.0.0.1:0")...)
	mirror := startProgram(t, plainFlags("127.0.0.1:0", "mirror.of="+upstream.URL("plain"), "listen.admin_token="+traceToken)...)
	postTo(t, upstream.URL("plain")+"/events/quotes?key=AAPL", "", "12.5")
	for range 2 { // the first must not start a pull
		if out, err := runTrace(t, mirror.URL("admin"), traceToken, "quotes", "AAPL"); err != nil || !strings.Contains(out, "has no copy") {
			t.Fatalf("%v: %s", err, out)
		}
	}
	eventually(t, "the mirror has the topic", func() (string, bool) {
		page := statePage(mirror.URL("plain"), "quotes")
		return page, strings.Contains(page, "12.5")
	})
	out, err := runTrace(t, mirror.URL("admin"), traceToken, "quotes", "AAPL")
	if err != nil || !strings.Contains(out, "12.5") || !strings.Contains(out, "Likely cause (upstream)") {
		t.Errorf("%v: %s", err, out)
	}
}

// A trace tells the keys of a feed with demand apart, and wants none itself.
func TestTraceOfDemand(t *testing.T) {
	t.Parallel()
	p := newQuoteProvider(t, 2)
	relay := startProgram(t, append(plainFlags("127.0.0.1:0", "listen.admin_token="+traceToken), "-config", p.configFile("always: [S]", ""))...)
	await := func(key, want string) {
		t.Helper()
		eventually(t, want, func() (string, bool) {
			out, _ := runTrace(t, relay.URL("admin"), traceToken, "quotes", key)
			return out, strings.Contains(strings.Join(strings.Fields(out), " "), want)
		})
	}
	await("Z", "no viewer names it")
	await("lower", "demand.allow does not match it")
	viewKeys(t, relay.URL("plain")+"/events/quotes", "", "A")
	await("A", "demand subscribed")
	viewKeys(t, relay.URL("plain")+"/events/quotes", "", "B")
	await("B", "demand.max_keys is reached, and the key is waiting")
	await("Z", "no viewer names it")
	if symbols, _ := p.subscribed(); !slices.Equal(symbols, []string{"A", "S"}) {
		t.Errorf("the provider sends %q", symbols)
	}
}

// Views with programs: a list, a source without keys, a filter, an error and withheld patches.
func TestTraceThroughPrograms(t *testing.T) {
	t.Parallel()
	relay := startProgram(t, plainFlags("127.0.0.1:0", "listen.admin_token="+traceToken, "topics.rules=[{match: small, keys: 1}]", `views=[
		{match: matches/*, topic: today, transform: '{key: $topic, data: .score}'},
		{match: raw, topic: keyed, transform: 'select(.price) | {key: .s, data: (.price + 0)}'},
		{match: ticks, prefix: each/, transform: 'select(.halted | not) | {topic: "each/\($key)", key: "last", data: .p}'},
		{match: patches, topic: late, delay: 1s, transform: 'if .bad then error("bad") else {key: $key, data: ., merge: true} end'},
		{match: patches, topic: whole, transform: 'if .bad then error("bad") else {key: $key, data: ., merge: true} end'}]`)...)
	for _, event := range [][2]string{
		{"matches/1", `{"score":"1:0"}`}, {"matches/2", `{"score":"2:0"}`},
		{"raw", `{"s":"A","price":1}`}, {"raw", `{"s":"B","price":2}`}, {"raw", `{"s":"A","price":"x"}`}, {"raw", `{"s":"C","px":3}`},
		{"ticks?key=IBM", `{"p":1}`}, {"ticks?key=IBM", `{"halted":true}`}, {"small?key=a", "1"}, {"small?key=b", "2"},
		{"patches?key=k", `{"a":1}`}, {"patches?key=k", `{"bad":true}`}, {"patches?key=k", `{"b":2}`},
	} {
		postTo(t, relay.URL("plain")+"/events/"+event[0], "", event[1])
	}
	for _, c := range []struct{ topic, key, want string }{
		{"today", "matches/1", `topic matches/1 (at relay) value {"score":"1:0"}`},
		{"today", "matches/3", "none of the source events that were tried yields"},
		{"keyed", "B", `topic raw (at relay) value {"s":"B","price":2}`},
		{"keyed", "A", "(transform): The transform of the view raw -> keyed fails"},
		{"keyed", "C", `no output: {"s":"C","px":3}`},
		{"each/IBM", "last", `no output: {"halted":true}`},
		{"small", "a", "(evicted)"},
		{"small", "b", "marks partial, lost keys"},
		{"whole", "k", "(withheld): The view patches -> whole withholds"},
		{"late", "k", "(withheld): The view patches -> late withholds"}, // its value is committed after the last patch
	} {
		eventually(t, c.want, func() (string, bool) {
			out, _ := runTrace(t, relay.URL("admin"), traceToken, c.topic, c.key)
			return out, strings.Contains(strings.Join(strings.Fields(out), " "), c.want)
		})
	}
}
