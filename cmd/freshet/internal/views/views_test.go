package views

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/cmd/freshet/config"
	"freshet/origin/sse"
	"freshet/relay"
	"freshet/ringbuf"
)

// A rig is one relay in virtual time.
type rig struct {
	t        *testing.T
	config   *config.Config
	rules    ringbuf.Rules
	history  string
	realTime bool                // the test is not in a bubble, and waits for what it expects
	setUp    func(*cluster.Node) // nil = the relay is alone

	node  *cluster.Node
	relay *relay.Relay
	views *Views
	stop  func()
}

// play runs a test with views, given as YAML. Topics below short/ keep 8 events, and those
// below few/ also only 2 keys.
func play(t *testing.T, views string, test func(*rig)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		limits := func(events int) ringbuf.Limits {
			return ringbuf.Limits{Events: events, Bytes: 64 << 20, Age: 24 * time.Hour, Keys: 10_000}
		}
		r := &rig{t: t, config: load(t, views), rules: ringbuf.Rules{Default: ringbuf.Rule{Limits: limits(4096)}, List: []ringbuf.Rule{
			{Match: "few/*", Limits: ringbuf.Limits{Events: 8, Bytes: 1 << 20, Age: time.Hour, Keys: 2}},
			{Match: "short/*", Limits: limits(8)}, {Match: "slow/*", Limits: limits(200_000)},
		}}}
		if strings.Contains(t.Name(), "Restart") {
			r.history = t.TempDir()
		}
		r.start()
		defer func() { r.stop() }()
		test(r)
	})
}

func load(t *testing.T, views string) *config.Config {
	c, err := config.Load(config.Layers{Environ: []string{"FRESHET_VIEWS=" + views}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) start() {
	var err error
	log := slog.New(slog.DiscardHandler)
	n := cluster.New("relay", nil)
	n.Alone, n.Log, n.Limits, n.History = true, log, r.rules.Default.Limits, cluster.History{Folder: r.history, Flush: 100 * time.Millisecond}
	n.OwnershipChanged = func(string, bool, uint64) {}
	if r.setUp != nil {
		r.setUp(n)
	}
	r.relay, err = relay.New(relay.Config{Logs: n, Log: log, Dev: true, Topics: relay.Topics{Rules: new(r.rules)}})
	r.must(err)
	r.views, err = Open(r.config, log)
	r.must(err)
	r.node = n
	r.views.Join(n, r.relay.Topics())
	r.views.index.Serve()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = n.Run(ctx) })
	running.Go(func() { _ = r.relay.Run(ctx) })
	running.Go(func() { r.views.Run(ctx) })
	r.stop = func() { cancel(); running.Wait() }
	<-n.Joined()
	r.pass(time.Second)
}

func (r *rig) pass(d time.Duration) {
	if r.realTime {
		return
	}
	time.Sleep(d)
	synctest.Wait()
}

func (r *rig) reload(views string) {
	use, err := r.views.Reload(load(r.t, views))
	r.must(err)
	use()
	r.pass(50 * time.Millisecond)
}

func (r *rig) request(method, target, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	req := httptest.NewRequest(method, "http://localhost/events"+target, strings.NewReader(body))
	if target == "" {
		req.Header.Set("Content-Type", "application/x-ndjson")
	}
	r.relay.Handler().ServeHTTP(w, req)
	return w
}

// post publishes events that are written as log returns them.
func (r *rig) post(topic string, events ...string) {
	r.t.Helper()
	var batch []ringbuf.Submission
	for _, e := range events {
		h := ringbuf.Header{}
		if key, data, keyed := strings.Cut(e, "="); keyed {
			key, removes := strings.CutPrefix(key, "-")
			if h.Key, e = []byte(key), data; removes {
				h.Op = ringbuf.OpRemove
			}
		}
		body := append(h.Append(nil), "data: "+e+"\n"...)
		if e == "gap" {
			body = ringbuf.Gap{Topic: topic, Reason: ringbuf.GapOrigin}.Body()
		}
		if e == "harmless" {
			body = gapBody(topic, new(""))
		}
		if e == "reset" {
			body = ringbuf.Reset(topic)
		}
		batch = append(batch, ringbuf.Submission{Log: topic, Entry: ringbuf.Entry{Body: body}})
	}
	r.node.CommitBatch(r.t.Context(), batch)
	for i := range batch {
		r.must(batch[i].Err)
	}
	r.pass(50 * time.Millisecond)
}

var controls = map[string]string{"freshet.gap": "gap", "freshet.state": "reset"}

// log returns a topic's events as DATA, KEY=DATA, -KEY=DATA for a removal, gap and reset; then end or erased.
func (r *rig) log(topic string) (events []string) {
	in, err := r.node.Inspect(r.t.Context(), topic)
	if r.must(err); in.Ring == nil {
		return nil
	}
	for c := in.Ring.Oldest(); c.Seq() < in.Head; {
		e, _, _ := in.Ring.Step(&c)
		h := ringbuf.HeaderOf(e.Body)
		events = append(events, [...]string{
			ringbuf.OpUnkeyed: string(dataOf(e.Body)), ringbuf.OpSet: fmt.Sprintf("%s=%s", h.Key, dataOf(e.Body)),
			ringbuf.OpRemove: fmt.Sprintf("-%s=%s", h.Key, dataOf(e.Body)), ringbuf.OpControl: controls[string(h.Type)],
		}[h.Op])
	}
	switch {
	case in.Erased:
		return append(events, "erased")
	case !in.Ended.IsZero():
		return append(events, "end")
	}
	return events
}

func (r *rig) want(topic string, events ...string) {
	r.t.Helper()
	if got := r.log(topic); !slices.Equal(got, events) {
		r.t.Fatalf("%s has %q, want %q; %+v", topic, got, events, r.views.Census())
	}
}

func (r *rig) end(topic string, erase bool) {
	r.t.Helper()
	if erase {
		r.must(r.node.Erase(r.t.Context(), topic))
	} else {
		r.must(r.node.End(r.t.Context(), topic))
	}
	r.pass(50 * time.Millisecond)
}

func TestPrefixPassesAllOn(t *testing.T) {
	play(t, "[{match: a/*, prefix: b/}, {match: b/*, prefix: c/}]", func(r *rig) {
		events := []string{"one", "k=1", "gap", "reset", "k=1", "-k=1"}
		r.post("a/x", events...)
		r.post("other", "no")
		r.want("c/b/a/x", events...)
		r.want("b/other")
		if got := r.request("GET", "/c/b/a/x?from=start&format=json", "").Body.String(); strings.Contains(got, `"a/x`) {
			r.t.Errorf("the gap names its source: %s", got)
		}
		r.end("a/x", false)
		r.want("c/b/a/x", append(events, "end")...)
		r.end("a/x", true)
		r.want("c/b/a/x", "erased")
	})
}

func TestDelay(t *testing.T) {
	play(t, "[{match: a/*, prefix: b/, delay: 2h}]", func(r *rig) {
		r.post("a/x", "k=1")
		r.post("a/y", "secret")
		r.pass(time.Minute)
		r.post("a/x", "-k=1")
		r.end("a/x", false) // it would be forgotten after an hour
		r.end("a/y", true)
		r.want("b/a/y", "erased")
		r.pass(119*time.Minute - 251*time.Millisecond)
		r.want("b/a/x")
		r.pass(3 * time.Millisecond)
		r.want("b/a/x", "k=1")
		r.pass(time.Minute + 100*time.Millisecond)
		r.want("b/a/x", "k=1", "-k=1")
		r.pass(50 * time.Millisecond)
		r.want("b/a/x", "k=1", "-k=1", "end")
		if c := r.views.Census()[0]; c.Lag != 0 || c.Events != 2 || len(c.Errors) > 0 {
			r.t.Errorf("census: %+v", c)
		}
	})
}

func TestDelayBeyondRetention(t *testing.T) {
	play(t, "[{match: short/*, prefix: b/, delay: 1m}]", func(r *rig) {
		r.post("short/x", "quiet=0")
		r.pass(2 * time.Minute)
		began := time.Now()
		for i := range 200 {
			r.post("short/x", fmt.Sprintf("k%d=%d", i%20, time.Since(began).Milliseconds()))
			r.pass(950 * time.Millisecond)
			for _, e := range r.log("b/short/x") {
				var key, at int64
				if n, _ := fmt.Sscanf(e, "k%d=%d", &key, &at); n == 2 && time.Since(began).Milliseconds()-at < 60_000 {
					r.t.Fatalf("%s appears after %v", e, time.Since(began))
				}
			}
		}
		r.pass(3 * time.Minute)
		got := r.log("b/short/x")
		if !slices.Contains(got, "gap") || got[len(got)-1] != "k19=199000" || r.views.Census()[0].Errors[reasonRetention] == 0 {
			r.t.Errorf("got %q, %+v", got, r.views.Census())
		}
		if state := r.request("GET", "/b/short/x?from=state&format=json", "").Body.String(); strings.Contains(state, `"partial":true`) || strings.Count(state, `"key"`) != 21 {
			r.t.Errorf("the state has not recovered: %s", state)
		}
	})
}

func TestEvery(t *testing.T) {
	play(t, "[{match: short/*, prefix: b/, every: 30s}]", func(r *rig) {
		r.post("short/x", "a=1")
		r.post("short/x", "a=2", "plain", "b=1", "a=3")
		r.pass(29 * time.Second)
		r.want("b/short/x", "a=1")
		r.pass(time.Second)
		first := []string{"a=1", "plain", "b=1", "a=3"}
		r.want("b/short/x", first...)
		r.post("short/x", "-b=1", "c=1")
		for i := range 20 { // more than the log keeps
			r.post("short/x", fmt.Sprint("a=", i))
		}
		r.end("short/x", false)
		r.pass(30 * time.Second)
		r.want("b/short/x", append(first, "-b=1", "c=1", "a=19", "end")...)
	})
}

// At 200 a second, the source's log already holds less than an interval.
var quoteRate = flag.Int("views.rate", 200, "events a second in TestSlowThenDelayed, up to 4000")

func TestSlowThenDelayed(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	play(t, "[{match: quotes/*, prefix: slow/, every: 30s}, {match: slow/*, prefix: delayed/, delay: 15m}]", func(r *rig) {
		keys, rate := 5000, *quoteRate
		events := make([]string, rate)
		for second := range 16 * 60 {
			for i := range events {
				events[i] = fmt.Sprintf("k%d=%d", (second*rate+i)%keys, second)
			}
			r.post("quotes/us", events...)
			r.pass(950 * time.Millisecond)
		}
		in, _ := r.node.Inspect(r.t.Context(), "delayed/slow/quotes/us")
		last, _ := in.Ring.Newest("k0")
		if at := string(dataOf(last.Body)); in.Ring.Keys() != keys || in.Ring.Outdated(nil) || len(at) != 2 || at < "25" || at > "60" {
			r.t.Errorf("%d keys, and k0 is of second %s; %+v", in.Ring.Keys(), at, r.views.Census())
		}
		for _, c := range r.views.Census() {
			if len(c.Errors) > 0 {
				r.t.Errorf("%+v", c)
			}
		}
	})
}

func TestList(t *testing.T) {
	play(t, `[{match: m/*, topic: today, transform: '{key: $topic, data: {s}, remove: (.s == "over")}'}]`, func(r *rig) {
		for _, topic := range []string{"m/1", "m/2", "m/3"} {
			r.post(topic, `{"s":"on","more":1}`)
		}
		r.post("m/1", "gap", "reset", `{"s":"over"}`)
		r.end("m/1", false)
		r.end("m/2", false)
		r.end("m/3", true)
		r.post("m/4", "no object")
		r.want("today", `m/1={"s":"on"}`, `m/2={"s":"on"}`, `m/3={"s":"on"}`, "gap", `-m/1={"s":"over"}`, `-m/2={"s":"on"}`, "-m/3=", "gap", "gap")
		r.wantState("today", 0, true) // the second gap says that m/4 may be missing
		if c := r.views.Census()[0]; c.Errors[reasonTransform] != 1 || !strings.HasPrefix(c.LastError, "m/4: ") {
			r.t.Errorf("census: %+v", c)
		}
	})
}

const merging = `[{match: p/*, prefix: w/, transform: 'if $remove then {key: $key, remove: true} else {key: $key, data: ., merge: (.whole | not)} end'}]`

func TestMergeAcrossRestart(t *testing.T) {
	play(t, merging, func(r *rig) {
		r.post("p/x", `k={"a":1}`, `k={"b":1}`, `l={"a":1}`)
		r.post("p/x", `k={"a":2}`)
		r.pass(time.Second)
		r.stop()
		r.start()
		r.post("p/x", `k={"b":null}`, "-l=", "gap", `k={"c":1}`)
		r.post("p/x", `k={"c":2}`, `k={"whole":true}`, `k={"c":3}`, "{}")
		r.want("w/p/x", `k={"a":1}`, `k={"a":1,"b":1}`, `l={"a":1}`, `k={"a":2,"b":1}`, `k={"a":2}`, `-l={"a":1}`, "gap",
			`k={"whole":true}`, `k={"whole":true,"c":3}`)
		if c := r.views.Census()[0]; c.Errors[reasonWithheld] != 2 || c.Errors[reasonDropped] != 1 {
			r.t.Errorf("census: %+v", c)
		}
	})
}

func TestDelayAcrossRestart(t *testing.T) {
	play(t, "[{match: a/*, prefix: b/, delay: 10s}]", func(r *rig) {
		var events []string
		for i := range 6 {
			events = append(events, fmt.Sprint(i), fmt.Sprint(i, "b"))
			r.post("a/x", events[2*i])
			r.pass(time.Second)
			r.post("a/x", events[2*i+1])
			r.pass(time.Duration(i) * 3 * time.Second)
			r.stop()
			r.pass(time.Duration(i%2) * time.Hour)
			r.start()
		}
		r.pass(10 * time.Second)
		r.want("b/a/x", events...)
	})
}

func TestReloadBeginsWithState(t *testing.T) {
	play(t, "[]", func(r *rig) {
		r.post("a/x", "old", "k=1", "k=2", "l=1", "m=1", "-m=1")
		r.pass(time.Hour)
		r.post("a/x", "k=3", "new")
		r.reload("[{match: a/*, prefix: now/}, {match: a/*, prefix: late/, delay: 1m}]")
		r.want("now/a/x", "l=1", "k=3")
		r.want("late/a/x", "k=2", "l=1")
		r.reload("[{match: a/*, prefix: late/, delay: 30s, transform: '{key: $key, data: [.]}'}]")
		r.post("a/x", "l=2")
		r.pass(31 * time.Second)
		r.want("late/a/x", "k=2", "l=1", "k=[3]", "l=[2]")
		r.want("now/a/x", "l=1", "k=3")
		if status := r.request("POST", "/now/a/x", "mine").Code; status/100 != 2 {
			r.t.Errorf("a former output refuses events with %d", status)
		}
	})
}

func TestOutputsRefusePublishers(t *testing.T) {
	play(t, "[{match: a/*, prefix: b/}, {match: a/*, topic: all}]", func(r *rig) {
		for target, body := range map[string]string{"/b/a/x": "1", "/all": "1", "": `{"topic":"a/x","data":1}` + "\n" + `{"topic":"all","data":1}`} {
			if w := r.request("POST", target, body); w.Code != 403 || !strings.Contains(w.Body.String(), "output of a view") {
				r.t.Errorf("%q: %d %s", target, w.Code, w.Body)
			}
		}
		r.want("a/x")
	})
}

func TestOutagesReachOutputs(t *testing.T) {
	play(t, "[{match: a/*, prefix: b/}, {match: b/*, prefix: c/}]", func(r *rig) {
		ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
		defer cancel()
		time.AfterFunc(time.Second, func() { r.relay.Topics().SourceDown("feed", "a/x", time.Now()) })
		time.AfterFunc(2*time.Second, func() { r.relay.Topics().SourceUp("feed", "a/x") })
		w := httptest.NewRecorder()
		r.relay.Handler().ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/events/c/b/a/x", nil))
		for _, status := range []string{"down", "up"} {
			if !strings.Contains(w.Body.String(), `{"topic":"c/b/a/x","status":"`+status) {
				r.t.Errorf("no %s in %s", status, w.Body)
			}
		}
	})
}

// A list is down while any of its sources is, through any chain of views.
func TestOutagesReachLists(t *testing.T) {
	play(t, "[{match: a/*, prefix: b/}, {match: b/a/m/*, topic: list}, {match: list, prefix: c/}, {match: c/*, topic: top}]", func(r *rig) {
		topics := r.relay.Topics()
		want := func(report string, down bool) {
			for _, topic := range []string{"list", "c/list", "top"} {
				if page := r.request("GET", "/"+topic+"?format=json", "").Body.String(); strings.Contains(page, `"down"`) != down {
					r.t.Errorf("%s: %s has %s", report, topic, page)
				}
			}
		}
		for pattern, down := range map[string]bool{"a/m/1": true, "a/m/1*": true, "a/*": true, "*": true, "b/a/m/1": true, "a/n/1": false, "a/n*": false, "z": false} {
			topics.SourceDown("feed", pattern, time.Now())
			want(pattern, down)
			topics.SourceUp("feed", pattern)
			want("none", false)
		}
		topics.SourceDown("feed", "a/m/1", time.Now())
		topics.SourceDown("feed", "a/m/2", time.Now())
		topics.SourceUp("feed", "a/m/1")
		want("one of two", true)
	})
}

func TestFeedsCannotWriteIntoAnOutput(t *testing.T) {
	play(t, "[{match: m/games/*, topic: m/today}]", func(r *rig) {
		in := r.relay.Intake(func(_ context.Context, topic string, _ []ringbuf.Entry, _ bool) (string, error) {
			if topic == "m/today" {
				r.t.Error("a feed has committed to the output")
			}
			return "", nil
		})
		for topic, refused := range map[string]bool{"m/today": true, "m/games/1": false} {
			_, _, err := in.Append(r.t.Context(), topic, []sse.Event{{Data: []byte("1")}})
			if gapErr := in.Gap(r.t.Context(), topic, "", ""); (err != nil) != refused || (gapErr != nil) != refused {
				r.t.Errorf("%s: %v, %v", topic, err, gapErr)
			}
		}
	})
	for feed, refused := range map[string]bool{
		"url: http://o/, topic: list": true, "url: http://o/, prefix: b/a/x/": true, "url: http://o/, topic: [c, 'b/a/{k}']": true,
		"template: 'http://o/{topic}', prefix: b/a/": true, "template: 'http://o/{topic}'": false, "url: http://o/, prefix: b/": false,
	} {
		file := filepath.Join(t.TempDir(), "freshet.yaml")
		if err := os.WriteFile(file, []byte("views: [{match: a/*, prefix: b/}, {match: a/*, topic: list}]\nfeeds: [{"+feed+"}]"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := config.Load(config.Layers{File: file})
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "output of views[") {
			t.Errorf("%s: %v", feed, err)
		}
	}
}

func TestConfigurationErrors(t *testing.T) {
	for views, want := range map[string]string{
		"[{prefix: b/}]":             "views[0].match: is missing",
		"[{match: a/*}]":             "needs either prefix or topic",
		"[{match: a/*, prefix: /b}]": "cannot begin a topic's name",
		"[{match: a/*, prefix: b/, every: 1s, delay: 1s}]":         "chain two views",
		`[{match: "*", prefix: b/}]`:                               "circle",
		"[{match: a/*, prefix: b/}, {match: b/a/x, topic: a/all}]": "circle: a/* -> b/*, b/a/x -> a/all",
		"[{match: a, topic: b}, {match: a, topic: b, every: 1s}]":  "output of views[0]",
		"[{match: a/*, prefix: b/}, {match: a/x, prefix: b/}]":     "overlaps views[0]",
		"[{match: a/*, prefix: b/, delay: 24h}]":                   "topics.age",
		"[{match: q/*, prefix: b/, delay: 15m}]":                   "topics.rules[1].age",
		"[{match: q/long/*, prefix: b/, delay: 15m}]":              "",
		"[{match: a, topic: b, transform: $memory}]":               "views[0].transform: line 1",
	} {
		c, err := config.Load(config.Layers{Environ: []string{"FRESHET_VIEWS=" + views,
			"FRESHET_TOPICS_RULES=[{match: q/long/*, age: 1h}, {match: q/*, age: 10m}]"}})
		if err == nil {
			_, err = Open(c, slog.New(slog.DiscardHandler))
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", views, err, want)
		}
	}
}
