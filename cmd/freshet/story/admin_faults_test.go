package story

import (
	"context"
	"encoding/base64"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"freshet/cmd/freshet/chromium"
)

// inspectScores publishes to the topic scores, and opens it on the relay's admin page.
func inspectScores(t *testing.T, page context.Context, relay *program) {
	t.Helper()
	postTo(t, relay.URL("plain")+"/events/scores?key=home", "", "1")
	if err := chromedp.Do(page, chromedp.Navigate(relay.URL("admin")+"/#topic=scores")); err != nil {
		t.Fatal(err)
	}
	chromium.Await(t, page, "the topic is shown", `state.rows.length == 2 && catalog.rows.length == 2`)
}

func TestAdminPageMarksOverdueFigures(t *testing.T) {
	t.Parallel()
	page := chromium.Open(t)
	inspectScores(t, page, startRelay(t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0"))
	const color = `getComputedStyle(relays.querySelector(".good")).color`
	chromium.Await(t, page, "the relay is ready", `health.textContent == "1/1 ready"`)

	// These requests never time out, so only their delay can mark the page.
	chromium.Await(t, page, "requests hang", `{
		window.green = `+color+`;
		const send = fetch;
		const resumed = new Promise(resolve => { window.resume = resolve; });
		window.fetch = url => resumed.then(() => send(url));
		true
	}`)
	chromium.Await(t, page, "the overview is marked", `health.textContent == "disconnected" && document.title.includes("disconnected")`)
	chromium.Await(t, page, "the relay is not green", color+` != green`)
	chromium.Await(t, page, "the topic is marked", `inspectorNotice.textContent.includes("stale") && !contents.hidden`)

	chromium.Await(t, page, "requests go on", `resume(); true`)
	chromium.Await(t, page, "the marks are gone", `health.textContent == "1/1 ready" && !inspectorNotice.textContent && `+color+` == green`)
}

func TestToolsNameALostMajority(t *testing.T) {
	t.Parallel()
	page := chromium.Open(t)
	key := base64.StdEncoding.EncodeToString([]byte("the cluster key of this one test"))
	start := func(name, join string) *program {
		return startRelay(t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0",
			"-set", "cluster.name="+name, "-set", "cluster.key="+key, "-set", "cluster.join=["+join+"]",
			"-set", "cluster.gossip=127.0.0.1:0", "-set", "cluster.links=127.0.0.1:0")
	}
	a := start("a", "")
	b := start("b", a.URL("gossip"))
	c := start("c", a.URL("gossip"))
	inspectScores(t, page, a)
	const warning = "a has lost most of the relays"
	const topicWarns = `inspector.textContent.includes("` + warning + `")`
	chromium.Await(t, page, "all is well", `health.textContent == "3/3 ready" && !`+topicWarns)

	_ = b.Kill()
	_ = c.Kill()
	chromium.Await(t, page, "the page warns", topicWarns+` && catalogWarning.textContent != ""`)
	eventually(t, "trace does not blame the publisher", func() (string, bool) {
		out, err := runTrace(t, a.URL("admin"), "", "-json", "scores")
		seemsQuiet := err == nil && strings.Contains(out, "The publisher is quiet")
		return out, seemsQuiet && strings.Contains(out, `"unknown"`) && strings.Contains(out, warning)
	})
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	topics := exec.CommandContext(t.Context(), path, "topics", "-admin", a.URL("admin"))
	topics.Stderr = &stderr
	if err := topics.Run(); err != nil || !strings.Contains(stderr.String(), warning) {
		t.Errorf("topics: %v, with %q on standard error; want %q", err, &stderr, warning)
	}

	start("d", a.URL("gossip"))
	chromium.Await(t, page, "the warning is gone", "!"+topicWarns)
}
