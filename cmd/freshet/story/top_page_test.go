package story

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"freshet/cmd/freshet/chromium"
)

// The page for the wall shows who watches, and what.
func TestTopPage(t *testing.T) {
	t.Parallel()
	relay := startRelay(t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "limits.event_bytes=64", "-feed", "http://127.0.0.1:1/=dead")
	ctx := chromium.Open(t)
	if err := chromedp.Do(ctx, chromedp.Navigate(relay.URL("admin"))); err != nil {
		t.Fatal(err)
	}
	chromium.Await(t, ctx, "nobody watches", `viewers.textContent == "0"`)
	for range 3 {
		stream, err := http.Get(relay.URL("plain") + "/events/scores/match-42")
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Body.Close()
	}
	chromium.Await(t, ctx, "three watch a topic", `viewers.textContent == "3" && topics.textContent.includes("scores/match-423")`)
	builtins, err := http.Get(relay.URL("plain") + "/events?topic=constructor&topic=__proto__")
	if err != nil {
		t.Fatal(err)
	}
	defer builtins.Body.Close()
	chromium.Await(t, ctx, "topics have the names of built-in properties", `["constructor1", "__proto__1"].every(row => topics.textContent.includes(row))`)
	chromium.Await(t, ctx, "a feed lags", `/^dead[1-9]/.test(feeds.rows[1]?.textContent)`)
	chromium.Await(t, ctx, "its status is shown", `/(connecting|down)$/.test(feeds.rows[1].textContent)`)
	refused, err := http.Post(relay.URL("plain")+"/events/scores/match-42", "", strings.NewReader(strings.Repeat("x", 65)))
	if err != nil {
		t.Fatal(err)
	}
	refused.Body.Close()
	posted, err := http.Post(relay.URL("plain")+"/events/scores/match-42", "", strings.NewReader(strings.Repeat("x", 64)))
	if err != nil {
		t.Fatal(err)
	}
	posted.Body.Close()
	chromium.Await(t, ctx, "the delay is shown", `parseFloat(delay.textContent) >= 0`)
	chromium.Await(t, ctx, "a limit was met", `refused.textContent.includes("limits.event_bytes1")`)
}
