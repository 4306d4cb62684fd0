package story

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/origin"
)

// Each component shows what its own token gets, across remounts, refreshes and an Activity.
func testHookLogins(t *testing.T, dir string) {
	script, err := os.ReadFile(filepath.Join(dir, "dist/logins.js"))
	if err != nil {
		t.Fatal(err)
	}
	tokens := map[string][]string{}
	for _, user := range []string{"ada", "bob"} {
		for _, lifetime := range []time.Duration{time.Hour, 2 * time.Hour} {
			grants := []origin.Grant{{Topics: []string{"private"}, Keys: []string{user}}}
			token, err := origin.Token{Subject: user, Grants: grants, Expires: time.Now().Add(lifetime)}.Sign(storySecret)
			if err != nil {
				t.Fatal(err)
			}
			tokens[user] = append(tokens[user], token)
		}
	}
	text, err := json.Marshal(tokens)
	if err != nil {
		t.Fatal(err)
	}
	s := newSite(t, startRelay(t, "-plain", "127.0.0.1:0", "-set", "access.secret="+storySecret, "-set", "access.cookie=login").URL("plain"))
	tab := s.open("unused")
	tab.run(fmt.Sprintf("following.close(); window.tokens = %s; %s", text, script))
	tab.await("its checks are done", "window.result !== undefined")
	if got := tab.evaluate("result"); got != "fine" {
		t.Error(got)
	}
	s.awaitStreams(0)
}

// The plan changes of the tiers guide, with the guide's configuration.
func testTiers(t *testing.T, dir string) {
	guide := readDoc(t, "guides/tiers.md")
	config := filepath.Join(t.TempDir(), "tiers.yaml")
	settings := regexp.MustCompile("(?s)```yaml\n(.*?)publish:").FindStringSubmatch(guide)[1]
	if err := os.WriteFile(config, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	relay := startRelay(t, "-config", config, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0")
	quote := func(symbol, price string) {
		t.Helper()
		request(t, "POST", relay.URL("plain")+"/events/quotes/us?key="+symbol, price)
	}
	quote("AAPL", "1")
	quote("MSFT", "2")
	// The relay warns at least 30 seconds before a token expires, so the first renewal comes within a moment.
	site, _ := serveExample(t, dir, "tiers", "FRESHET_URL="+relay.URL("plain"), "TOKEN_SECONDS=32")
	tab := &siteTab{t, startBrowser(t)(site)}
	click := func(label string) {
		t.Helper()
		tab.await("the button is there", fmt.Sprintf(`[...document.querySelectorAll("button")].some((b) => b.innerText == %q && !b.click())`, label))
	}
	shows := func(heading string, rows ...string) {
		t.Helper()
		tab.shows("h1, [role=status], li", append([]string{heading, "live"}, rows...)...)
	}
	// record notes the rows of each render from now on, and counts the streams that open.
	tab.run(`window.record = () => { window.shown = []; window.streams = 0; };
		record();
		new MutationObserver(() => {
			const text = [...document.querySelectorAll("li")].map((e) => e.textContent).join();
			if (shown.at(-1) !== text) shown.push(text);
		}).observe(document.body, { childList: true, subtree: true, characterData: true });
		const plain = fetch;
		window.fetch = (url, options) => plain(url, options).then((response) => (url.includes("/events/") && streams++, response));`)
	hasShown := func(step string, want ...string) {
		t.Helper()
		if diff := cmp.Diff(want, tab.strings("shown")); diff != "" {
			t.Errorf("%s (-want +shown):\n%s", step, diff)
		}
	}
	shows("Delayed prices", "AAPL 1", "MSFT 2")

	click("Log in as Ada")
	shows("Live prices for ada", "AAPL 1")
	tab.await("the token is renewed", "streams >= 2")
	quote("AAPL", "3")
	shows("Live prices for ada", "AAPL 3")

	click("Upgrade")
	shows("Live prices for ada", "AAPL 3", "MSFT 2")
	click("Downgrade")
	shows("Live prices for ada", "AAPL 3")

	// The plan changes elsewhere, and the site revokes the old tokens.
	click("Upgrade")
	shows("Live prices for ada", "AAPL 3", "MSFT 2")
	tab.run(`fetch("/plan/basic", { method: "POST" }).then(() => (window.isChanged = true))`)
	tab.await("the plan has changed", "window.isChanged")
	request(t, "POST", relay.URL("admin")+"/revoke?subject=ada", "")
	shows("Live prices for ada", "AAPL 3")

	click("Upgrade")
	shows("Live prices for ada", "AAPL 3", "MSFT 2")
	tab.run("record()")
	click("Log in as Bob")
	shows("Live prices for bob", "AAPL 3")
	hasShown("another user", "", "AAPL 3")

	request(t, "POST", relay.URL("plain")+"/events/quotes/us?key=AAPL&remove=true", "")
	shows("Live prices for bob", "No prices yet.")
	quote("AAPL", "3")

	// The session ends elsewhere.
	tab.run(`fetch("/logout", { method: "POST" }).then(() => (window.isLoggedOut = true))`)
	tab.await("the session has ended", "window.isLoggedOut")
	request(t, "POST", relay.URL("admin")+"/revoke?subject=bob", "")
	tab.shows("[role=alert], li", "Please log in again.")
	click("Log in as Bob")
	shows("Live prices for bob", "AAPL 3")

	click("Log out")
	shows("Delayed prices", "AAPL 3", "MSFT 2")
}
