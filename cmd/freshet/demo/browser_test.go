package demo

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"freshet/cluster"
	"freshet/cmd/freshet/chromium"
	"freshet/relay"
	"freshet/ringbuf"
)

var shots = flag.String("shots", "", "write screenshots of the page to this `DIRECTORY`")

// A pageState is window.freshetDemo as a test reads it.
type pageState struct {
	Plug        string        `json:"plug"`
	Verdict     *verdict      `json:"verdict"`
	Protocol    string        `json:"protocol"`
	Subscribers *int          `json:"subscribers"`
	Delay       *float64      `json:"delay"`
	Streams     []streamState `json:"streams"`
	Text        string        `json:"text"` // of the verdict, as the page shows it
}

type verdict struct {
	OK         bool    `json:"ok"`
	Cause      string  `json:"cause"`
	Replayed   int     `json:"replayed"`
	Missing    int     `json:"missing"`
	Doubled    int     `json:"doubled"`
	Disordered int     `json:"disordered"`
	Declared   int     `json:"declared"`
	Again      bool    `json:"again"`
	Away       float64 `json:"away"`
}

type streamState struct {
	Topic    string   `json:"topic"`
	State    string   `json:"state"`
	LastID   string   `json:"lastId"`
	First    uint64   `json:"first"`
	Last     uint64   `json:"last"`
	Replayed int      `json:"replayed"`
	Log      []uint64 `json:"log"` // every n, in the order of arrival
}

const readState = `JSON.parse(JSON.stringify({
	plug: freshetDemo.plug, verdict: freshetDemo.verdict, protocol: freshetDemo.protocol,
	subscribers: freshetDemo.subscribers, delay: freshetDemo.delay, streams: freshetDemo.streams,
	text: document.getElementById("verdict").innerText,
}))`

// A browser is one tab of a headless Chromium.
type browser struct {
	t   *testing.T
	ctx context.Context
}

// openBrowser starts a browser. The test fails if the page throws an exception or breaks its
// Content-Security-Policy.
func openBrowser(t *testing.T) *browser {
	t.Helper()
	ctx := chromium.Open(t, chromedp.Flag("hide-scrollbars", true), chromedp.WindowSize(1280, 900))
	thrown := make(chan string, 64)
	err := chromedp.Listen(ctx, func(event any) {
		text := ""
		switch e := event.(type) {
		case *runtime.EventExceptionThrown:
			text = (&chromedp.ExceptionError{ExceptionDetails: e.ExceptionDetails}).Error()
		case *log.EventEntryAdded:
			if strings.Contains(e.Entry.Text, "Content Security Policy") {
				text = e.Entry.Text
			}
		}
		if text == "" {
			return
		}
		select {
		case thrown <- text:
		default: // enough is known
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for len(thrown) > 0 {
			t.Errorf("the page complains: %s", <-thrown)
		}
	})
	return &browser{t: t, ctx: ctx}
}

// in returns the same browser for a subtest.
func (b *browser) in(t *testing.T) *browser { return &browser{t: t, ctx: b.ctx} }

func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, steps...); err != nil {
		b.t.Fatal(err)
	}
}

func (b *browser) state() pageState {
	b.t.Helper()
	s, err := chromedp.Run(b.ctx, chromedp.Evaluate[pageState](readState))
	if err != nil {
		b.t.Fatal(err)
	}
	return s
}

// patience is for what must happen, on a machine that is busy with other tests.
const patience = time.Minute

// open loads the page, and lifts its time limits: a test must not race them.
func (b *browser) open(base string) {
	b.t.Helper()
	const lift = `Object.assign(freshetDemo.limits, { unplugged: 3600e3, replay: 3600e3 })`
	b.do(chromedp.Navigate(base+"/"), chromedp.Evaluate[chromedp.Void](lift))
	if *shots == "" {
		b.do(chromedp.Evaluate[chromedp.Void](drawCheaply))
	}
}

// drawCheaply turns the page's effects off, and lets it draw four times a second. Without a GPU, a
// busy machine would spend the page's time on frames, and fall ever further behind the events.
const drawCheaply = `{
	const plain = new CSSStyleSheet();
	plain.replaceSync("*, ::before, ::after { " +
		["animation", "transition", "filter", "backdrop-filter"].map((effect) => effect + ": none !important;").join(" ") + " }");
	document.adoptedStyleSheets = [plain];
	window.requestAnimationFrame = (paint) => setTimeout(paint, 250);
}`

// wait waits until the state is as wanted, and returns it.
func (b *browser) wait(what string, wanted func(pageState) bool) pageState {
	b.t.Helper()
	deadline := time.After(patience)
	for {
		s := b.state()
		if wanted(s) {
			return s
		}
		select {
		case <-deadline:
			subscribers := -1
			if s.Subscribers != nil {
				subscribers = *s.Subscribers
			}
			b.t.Fatalf("waited in vain until %s: plug %s, %d subscribers, verdict %+v, %q", what, s.Plug, subscribers, s.Verdict, s.Text)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// shoot takes screenshots if -shots is set: light and dark, for a desktop and a phone.
func (b *browser) shoot(name string) {
	b.t.Helper()
	if *shots == "" {
		return
	}
	b.picture(name + "-desk-light")
	b.view(1280, 1440, "dark")
	b.picture(name + "-desk-dark")
	b.view(390, 1500, "dark")
	b.picture(name + "-phone-dark")
	b.view(390, 1500, "light")
	b.picture(name + "-phone-light")
	b.view(1280, 1440, "light")
}

func (b *browser) picture(name string) {
	b.t.Helper()
	b.do(chromedp.Sleep(700 * time.Millisecond)) // until animations have ended
	png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	if err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(*shots, name+".png"), png, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// view sets the window and the colour scheme.
func (b *browser) view(width, height int64, scheme string) {
	b.t.Helper()
	b.do(
		chromedp.EmulateViewport(width, height),
		chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
			_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
				Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
			})
			return err
		}),
	)
}

// servePuppet serves the page and the puppet until the test ends.
func servePuppet(t *testing.T, p *puppetRelay, pace float64) (base string) {
	t.Helper()
	l := listen(t, "127.0.0.1:0")
	base = "http://" + l.Addr().String()
	origin := &Origin{Relay: base, Seed: 11, Pace: pace}
	pages := (&Page{Origin: origin, Subscribers: p.Streams}).Handler()
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/events/") {
			p.ServeHTTP(w, r)
			return
		}
		if r.URL.Path == "/freshet.js" {
			http.ServeFile(w, r, "../../../relay/script/freshet.js")
			return
		}
		if r.URL.Path == "/demo/status" && p.refusesStatus() {
			http.Error(w, "not now", http.StatusServiceUnavailable)
			return
		}
		pages.ServeHTTP(w, r)
	})}
	background(t, "the server", func(ctx context.Context) error {
		context.AfterFunc(ctx, func() { server.Close() })
		if err := server.Serve(l); err != http.ErrServerClosed {
			return err
		}
		return nil
	})
	background(t, "the origin", origin.Run)
	return base
}

// serveRelay serves the page and a real relay until the test ends. It returns the URLs for HTTP/1.1 and for
// HTTP/2.
func serveRelay(t *testing.T, pace float64) (plain, secure string, origin *Origin) {
	t.Helper()
	withCertificate := httptest.NewTLSServer(nil)
	certificates := withCertificate.TLS.Certificates
	withCertificate.Close()

	open, sealed := listen(t, "127.0.0.1:0"), listen(t, "127.0.0.1:0")
	plain, secure = "http://"+open.Addr().String(), "https://"+sealed.Addr().String()
	origin = &Origin{Relay: plain, Seed: 12, Pace: pace}
	startRelay(t, relay.Config{Plain: open, Public: sealed, TLS: &tls.Config{Certificates: certificates}, Pages: (&Page{Origin: origin}).Handler()})
	background(t, "the origin", origin.Run)
	return plain, secure, origin
}

// A plainDemo is a relay and the page, and an origin that the test must run.
type plainDemo struct {
	base      string
	origin    *Origin
	polls     atomic.Int64 // the page's requests for the status
	stopRelay func()
}

func startPlain(t *testing.T, address string, seed uint64) *plainDemo {
	t.Helper()
	l := listen(t, address)
	d := &plainDemo{base: "http://" + l.Addr().String()}
	d.origin = &Origin{Relay: d.base, Seed: seed, Pace: 8}
	page := &Page{Origin: d.origin, Subscribers: func() int { d.polls.Add(1); return 0 }}
	d.stopRelay = startRelay(t, relay.Config{Plain: l, Pages: page.Handler(), Retry: 200 * time.Millisecond})
	return d
}

// startRelay starts a relay alone, which takes events from anyone.
func startRelay(t *testing.T, c relay.Config) (stop func()) {
	t.Helper()
	logs := cluster.New("alone", nil)
	logs.Alone, logs.Limits = true, ringbuf.Limits{Events: 4096, Bytes: 1 << 20, Age: time.Hour}
	c.Dev, c.Drain, c.Logs = true, time.Second, logs
	r, err := relay.New(c)
	if err != nil {
		t.Fatal(err)
	}
	logs.Rings = r.Topics()
	stopLogs := background(t, "the relay's logs", logs.Run)
	<-logs.Joined()
	stopRelay := background(t, "the relay", r.Run)
	return func() { stopRelay(); stopLogs() }
}

func listen(t *testing.T, address string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// background runs a function until stop is called or the test ends, and then waits for it to return.
func background(t *testing.T, what string, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("%s: %v", what, err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// wantUnbroken checks the numbers of the events that the page received, whatever its verdict is.
func wantUnbroken(t *testing.T, s pageState) {
	t.Helper()
	for _, stream := range s.Streams {
		if err := unbroken(stream.Log); err != nil {
			t.Errorf("%s: %v", stream.Topic, err)
		}
		if len(stream.Log) == 0 {
			t.Errorf("%s: nothing came", stream.Topic)
		}
	}
}

func unbroken(log []uint64) error {
	for i := 1; i < len(log); i++ {
		if log[i] != log[i-1]+1 {
			return fmt.Errorf("event %d came after event %d", log[i], log[i-1])
		}
	}
	return nil
}
