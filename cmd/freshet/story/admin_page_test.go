package story

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"freshet/cmd/freshet/chromium"
)

func TestAdminPageWithToken(t *testing.T) {
	t.Parallel()
	const token = "the-admin-token-of-this-test"
	relay := startRelay(t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "listen.admin_token="+token, "-set", "limits.memory=64MiB",
		"-set", "topics.rules=[{match: chat/1, event_timeout: 100ms}]",
		"-set", "views=[{match: chat/0, topic: failing, transform: 'if . == \"before\" or . == \"after\" then {data: .} else error(\"<b>\") end'}]")
	publish := func(path, data string) {
		response, err := http.Post(relay.URL("plain")+"/events/"+path, "", strings.NewReader(data))
		if err != nil || response.StatusCode != http.StatusCreated {
			t.Fatal(response, err)
		}
		response.Body.Close()
	}
	for i := range 16 {
		publish(fmt.Sprint("chat/", i), "hello")
	}
	publish("quotes/a&b?key=AAPL", "old")
	ctx := chromium.Open(t)
	if err := chromedp.Do(ctx, chromedp.Navigate(relay.URL("admin"))); err != nil {
		t.Fatal(err)
	}
	step := func(what, action, expected string) {
		t.Helper()
		chromium.Await(t, ctx, what, action+"; true")
		// Signing in reloads the page, and an evaluation fails meanwhile.
		for ctx.Err() == nil {
			if ok, _ := chromedp.Run(ctx, chromedp.Evaluate[bool](expected)); ok {
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
		t.Fatalf("%s: timed out waiting for %s", what, expected)
	}
	step("open", "", `!login.hidden && dashboard.hidden`)
	step("wrong token", `token.value = "wrong"; login.requestSubmit()`, `loginError.textContent.includes("rejected")`)
	step("sign in", `token.value = "`+token+`"; login.requestSubmit()`, `relays.textContent.includes("of 64 MiB") && catalog.rows.length == 16`)
	step("views", "", `views.rows[1].cells[0].textContent == "chat/0 -> failing" && views.rows[1].cells[5].textContent.includes("<b>")`)
	step("source", "", `catalog.rows[1].cells[8].textContent == "–" && catalog.rows[2].cells[8].textContent == "down"`)
	step("next page", `next.click()`, `catalog.rows.length == 4 && next.disabled`)
	step("search", `search.value = "quo"; search.dispatchEvent(new Event("input"))`, `catalog.rows.length == 2`)
	step("inspect", `catalog.querySelector("a").click()`, `inspector.open && /^AAPL\d+ sold$/.test(state.rows[1].textContent)`)
	publish("quotes/a&b?key=AAPL", "<b>new</b>")
	step("follow", "", `/^AAPL\d+ s<b>new<\/b>$/.test(state.rows[1].textContent) && state.rows.length == 2 && tail.rows.length == 3`)
	step("keyboard", `tail.parentElement.focus()`, `document.activeElement == tail.parentElement`)
	step("age", "Date.now = () => new Date().getTime() + 3600e3", `/^([2-9]|\d\d) s$/.test(state.rows[1].cells[1].textContent)`)
	step("trace", `state.querySelector("button").click()`,
		`tracer.open && cause.textContent.includes("Likely cause") && steps.querySelector("code").textContent == "<b>new</b>" && steps.children.length == 2`)
	step("close the trace", `dismissTrace.click()`, `!tracer.open && inspector.open`)
	step("odd key", `keys.value = "a\u202eb"; traceKey.click()`,
		`traced.textContent.includes("a\\u202eb") && steps.children.length > 0 && !tracer.textContent.includes("\u202e")`)
	step("close it", `dismissTrace.click()`, `!tracer.open`)
	step("failing view", `location.hash = "topic=failing"`, `inspected.textContent == "failing"`)
	publish("chat/0", "before")
	publish("chat/0", "bad")
	publish("chat/0", "after")
	step("tail across a gap", "", `tail.rows.length == 3 && tail.rows[1].textContent.endsWith("after")`)
	step("sign out", `dismiss.click(); signOut.click()`, `!login.hidden && sessionStorage.length == 0`)
}
