package story

import (
	"context"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/chromium"
)

var (
	inFirefox = flag.Bool("firefox", false, "run the page script's tests in firefox-esr instead of Chromium")
	inWebKit  = flag.Bool("webkit", false, "run the page script's tests in WebKitGTK instead of Chromium")
)

// A browserTab is a tab of any browser. Its functions fail the test on an error.
type browserTab struct {
	evaluate func(script string) string // whose last value is a string
	close    func()
	reload   func() // only in Chromium
}

// startBrowser runs a browser until the test ends. Its result loads a page in a new tab. The options
// apply only to Chromium.
func startBrowser(t *testing.T, options ...chromedp.ExecAllocatorOption) (open func(url string) browserTab) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	if *inFirefox {
		return startFirefox(t)
	}
	if *inWebKit {
		return startWebKit(t)
	}
	browser := chromium.Open(t, options...)
	if err := chromedp.Do(browser, chromedp.Navigate("about:blank")); err != nil { // or the first tab would take the browser with it
		t.Fatal(err)
	}
	return func(url string) browserTab {
		t.Helper()
		tab, closeTab := chromedp.NewContext(browser)
		if err := chromedp.Do(tab, chromedp.Navigate(url)); err != nil {
			t.Fatal(err)
		}
		reload := func() {
			t.Helper()
			if err := chromedp.Do(tab, chromedp.Reload()); err != nil {
				t.Fatal(err)
			}
		}
		return browserTab{close: closeTab, reload: reload, evaluate: func(script string) string {
			t.Helper()
			value, err := chromedp.Run(tab, chromedp.Evaluate[string](script))
			if err != nil {
				t.Fatalf("%s: %v", script, err)
			}
			return value
		}}
	}
}

// firefoxPreferences keep Firefox from reaching anything but the test's addresses. The last one lets it
// use HTTP/3 with a test's certificate.
const firefoxPreferences = `user_pref("network.dns.disabled", true);
user_pref("network.proxy.type", 0);
user_pref("network.trr.mode", 5);
user_pref("network.captive-portal-service.enabled", false);
user_pref("network.connectivity-service.enabled", false);
user_pref("network.http.http3.disable_when_third_party_roots_found", false);
`

// startFirefox drives Firefox over WebDriver BiDi, as it does not speak Chromium's protocol.
func startFirefox(t *testing.T) (open func(url string) browserTab) {
	profile := t.TempDir()
	if err := os.WriteFile(filepath.Join(profile, "user.js"), []byte(firefoxPreferences), 0o600); err != nil {
		t.Fatal(err)
	}
	said := child.NewTranscript()
	cmd := exec.CommandContext(t.Context(), "firefox-esr", "--headless", "--no-remote", "--profile", profile, "--remote-debugging-port", "0")
	cmd.Env, cmd.Stderr, cmd.WaitDelay = append(os.Environ(), "HOME="+profile), said, 20*time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	const listening = `BiDi listening on (ws://\S+)\n`
	if err := said.Await(listening, 2*time.Minute); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	conn, _, err := websocket.Dial(ctx, regexp.MustCompile(listening).FindStringSubmatch(said.String())[1]+"/session", nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.CloseNow() })

	type params = map[string]any
	type result struct {
		Context, Type string
		Result        struct{ Value string }
	}
	call := func(method string, p params) result { // the session subscribes to no events, so the next message is the reply
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		if err := wsjson.Write(ctx, conn, params{"id": 1, "method": method, "params": p}); err != nil {
			t.Fatal(err)
		}
		var reply struct {
			Type   string
			Result result
		}
		_, text, err := conn.Read(ctx)
		if err != nil || json.Unmarshal(text, &reply) != nil || reply.Type != "success" || reply.Result.Type == "exception" {
			t.Fatalf("%s %v: %s %v", method, p, text, err)
		}
		return reply.Result
	}
	call("session.new", params{"capabilities": params{"alwaysMatch": params{"acceptInsecureCerts": true}}})
	return func(url string) browserTab {
		t.Helper()
		tab := call("browsingContext.create", params{"type": "tab"}).Context
		call("browsingContext.navigate", params{"context": tab, "url": url, "wait": "complete"})
		return browserTab{
			close: func() { call("browsingContext.close", params{"context": tab}) },
			evaluate: func(script string) string {
				t.Helper()
				return call("script.evaluate", params{"expression": script, "target": params{"context": tab}, "awaitPromise": false}).Result.Value
			},
		}
	}
}
