package story

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/chromium"
	"freshet/cmd/freshet/config"
	"freshet/origin"
)

var (
	npmWebSocket   = client{name: "ws", program: []string{"node", "ws.mjs"}}
	coderWebSocket = client{name: "coder-websocket", follow: followWebSocket}
)

func followWebSocket(ctx context.Context, target string, out *child.Transcript) error {
	for id := ""; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		conn, _, err := websocket.Dial(ctx, target+"&last_event_id="+url.QueryEscape(id), nil)
		if err != nil {
			continue
		}
		for {
			var e struct{ ID, Event, Data string }
			if wsjson.Read(ctx, conn, &e) != nil {
				break
			}
			id = e.ID
			fmt.Fprintf(out, "%s\t%s\n", cmp.Or(e.Event, "message"), e.Data)
		}
		conn.CloseNow()
	}
	return nil
}

func runInPage(t *testing.T, tab context.Context, format string, args ...any) {
	t.Helper()
	if err := chromedp.Do(tab, chromedp.Evaluate[chromedp.Void](fmt.Sprintf(format, args...)+"; undefined")); err != nil {
		t.Fatal(err)
	}
}

// Two pages chat through two relays. Chromium (with the manual's reconnect loop), npm ws and
// coder/websocket watch through a third, which is killed, and get every line once.
func TestWebSocketChatAcrossAKilledRelay(t *testing.T) { chatAcrossAKilledRelay(t, false) }

func TestCompressedWebSocketChatAcrossAKilledRelay(t *testing.T) { chatAcrossAKilledRelay(t, true) }

func chatAcrossAKilledRelay(t *testing.T, compressed bool) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	if missing := missingFor("node"); missing != "" {
		t.Skipf("%s is not here: make tools installs it", missing)
	}
	browser := chromium.Open(t)
	const secret = "thirty-two-bytes-for-the-chat-test"
	relays := newClusterStage(t, 3, func(c *config.Config) {
		c.Dev, c.Access.Secret, c.Access.Public = false, secret, []string{"chat"}
		c.Compress.WebSocket = compressed
	}).all()
	token, err := origin.Token{Publish: []string{"chat"}, Expires: time.Now().Add(time.Hour)}.Sign(secret)
	if err != nil {
		t.Fatal(err)
	}
	site := httptest.NewServer(http.FileServer(http.Dir("testdata/websocket")))
	defer site.Close()
	var tabs []context.Context
	for _, relay := range relays[:2] {
		tab, closeTab := browser, func() {}
		if len(tabs) > 0 {
			tab, closeTab = chromedp.NewContext(browser)
		}
		defer closeTab()
		page := site.URL + "/chat.html?relay=ws://" + relay.front.Address() + "&token=" + token
		if err := chromedp.Do(tab, chromedp.Navigate(page)); err != nil {
			t.Fatal(err)
		}
		chromium.Await(t, tab, "the socket opens", `socket.protocol === "freshet"`)
		chromium.Await(t, tab, "the extension", fmt.Sprint(`socket.extensions.includes("permessage-deflate") === `, compressed))
		tabs = append(tabs, tab)
	}

	balancer := newProxy(t, relays[2].url)
	target := "ws://" + balancer.Address() + "/events/chat?from=oldest"
	runInPage(t, tabs[1], `window.seen = "";
		(function subscribe(id) {
			const watcher = new WebSocket(%q + (id && "&last_event_id=" + encodeURIComponent(id)));
			watcher.onclose = () => setTimeout(subscribe, 200, id);
			watcher.onmessage = (m) => {
				const e = JSON.parse(m.data);
				id = e.id ?? id;
				if (!e.event) seen += e.data;
			};
		})("")`, target)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	watchers := []*child.Transcript{child.NewTranscript(), child.NewTranscript()}
	running.Go(func() { _ = npmWebSocket.run(ctx, target, watchers[0]) })
	running.Go(func() { _ = followWebSocket(ctx, target, watchers[1]) })

	var lines []string
	chat := func() {
		for _, tab := range tabs {
			lines = append(lines, fmt.Sprintf("<b>Grüße</b> %d", len(lines)))
			runInPage(t, tab, `input.value = %q; document.forms[0].requestSubmit()`, lines[len(lines)-1])
			chromium.Await(t, tab, "the acknowledgement", `input.value === ""`)
		}
	}
	wantAll := func() {
		all := strings.Join(lines, "")
		for _, tab := range tabs {
			chromium.Await(t, tab, "the chat", fmt.Sprintf(`document.querySelector("ul").textContent === %q`, all))
		}
		chromium.Await(t, tabs[1], "the watcher", fmt.Sprintf(`seen === %q`, all))
		const next = `(freshet\.open\t\n)*message\t`
		for _, seen := range watchers {
			if err := seen.Await("^"+next+strings.Join(lines, `\n`+next)+`\n$`, patience); err != nil {
				t.Fatal(err)
			}
		}
	}
	chat()
	wantAll()
	relays[2].kill()
	chat()
	balancer.ForwardTo(relays[0].url)
	chat()
	wantAll()
}

func TestWebSocketBesideHTTP2(t *testing.T) {
	t.Parallel()
	tab := chromium.Open(t, chromedp.IgnoreCertErrors)
	relay := startProgram(t, "-dev", "-public", "127.0.0.1:0", "-plain", "127.0.0.1:0", "-self-signed", "-admin", "off",
		"-set", "drain=100ms")
	if err := chromedp.Do(tab, chromedp.Navigate(relay.URL("public")+"/freshet.js")); err != nil {
		t.Fatal(err)
	}
	runInPage(t, tab, `window.seen = [performance.getEntriesByType("navigation")[0].nextHopProtocol];
		const url = "wss://" + location.host + "/events/a", source = new EventSource("/events/a");
		const closed = (e) => seen.push(e.code + " " + e.wasClean);
		source.onmessage = (e) => seen.push("sse " + e.data);
		source.onopen = () => {
			const socket = new WebSocket(url);
			socket.onopen = () => socket.send('{"publish":{"topic":"a","data":"goal","end":true}}');
			socket.onmessage = (m) => seen.push(JSON.parse(m.data).event ?? JSON.parse(m.data).data);
			socket.onclose = new WebSocket(url + "?every=7s").onclose = closed;
		}`)
	chromium.Await(t, tab, "events and close codes",
		`seen.sort().join() === "1000 true,4400 true,freshet.ack,freshet.end,freshet.open,goal,h2,sse goal"`)
}

func TestCompressedWebSocketAtAMirrorInheritsExclusions(t *testing.T) {
	t.Parallel()
	upstream := startProgram(t, plainFlags("127.0.0.1:0", "compress.except=secret")...).URL("plain")
	mirror := startProgram(t, "-plain", "127.0.0.1:0", "-admin", "off", "-set", "drain=100ms",
		"-set", "mirror.of="+upstream, "-set", "compress.websocket=true").URL("plain")
	options := &websocket.DialOptions{CompressionMode: websocket.CompressionContextTakeover}
	for topic, want := range map[string]string{"open": "permessage-deflate", "secret": ""} {
		conn, response, err := websocket.Dial(t.Context(), mirror+"/events/"+topic, options)
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.CloseNow()
		if got := response.Header.Get("Sec-WebSocket-Extensions"); got != want {
			t.Errorf("%s has the extension %q, want %q", topic, got, want)
		}
	}
}
