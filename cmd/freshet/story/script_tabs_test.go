package story

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"freshet/origin"
)

func (s *site) awaitStreams(want int32) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); s.streams.Load() != want; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("the tabs have %d streams, want %d", s.streams.Load(), want)
		}
	}
}

func (tab *siteTab) run(script string) {
	tab.t.Helper()
	tab.evaluate(script + `; ""`)
}

// Tabs end up on one stream after different start ids, a freeze, and a change of keys.
func TestScriptTabsConverge(t *testing.T) {
	t.Parallel()
	s := newSite(t, startRelay(t, "-dev", "-plain", "127.0.0.1:0", "-set", "retry=50ms").URL("plain"))
	first := s.open("news")
	first.await("it is live", `statuses.at(-1) == "live"`)
	first.run(`window.ids = []; following.on("message", e => ids.push(e.id))`)
	all := s.publish("news", 1, 5)
	first.wants(all...)
	ids := first.strings("ids")
	second, third := s.open("news", map[string]any{"after": ids[0]}), s.open("news", map[string]any{"after": ids[2]})
	second.wants(all[1:]...)
	third.wants(all[3:]...)
	s.awaitStreams(1)

	first.run(`document.dispatchEvent(new Event("freeze"))`)
	all = append(all, s.publish("news", 6, 9)...)
	second.wants(all[1:]...)
	first.wants(all[:5]...)
	first.run(`document.dispatchEvent(new Event("resume"))`)
	first.wants(all...)
	s.awaitStreams(1)

	second.run(`following.setKeys(["1"])`)
	third.run(`following.setKeys(["1"])`)
	for _, tab := range []*siteTab{second, third} {
		tab.await("the key has its value", `following.state().get("1")?.data == 7`)
	}
	s.publish("news", 10, 13)
	third.wants(append(all[3:], "news message 7", "news message 10", "news message 13")...)
	s.awaitStreams(2)
}

// Each tab is authorized by its own token or the current cookie, and a refusal reaches only that tab.
func TestScriptTabsHaveTheirOwnLogins(t *testing.T) {
	t.Parallel()
	s := newSite(t, startRelay(t, "-dev", "-plain", "127.0.0.1:0", "-set", "access.secret="+storySecret, "-set", "access.cookie=login").URL("plain"))
	var tabs []*siteTab
	for i, readable := range []string{"a", "other", "a", "a", "other"} {
		token, err := origin.Token{Read: []string{readable}, Expires: time.Now().Add(time.Hour)}.Sign(storySecret)
		if err != nil {
			t.Fatal(err)
		}
		tab := s.open("unused")
		options := fmt.Sprintf("{ login: () => %q }", token)
		if i >= 3 {
			options = "{}"
			tab.run(fmt.Sprintf(`document.cookie = "login=%s"`, token))
		}
		tab.run(fmt.Sprintf(`import("/freshet.js").then(m => m.follow("a", %s)
			.on("status", s => window.result = s).on("message", e => seen.push("a message " + e.text)))`, options))
		tab.await("the relay has decided", fmt.Sprintf(`window.result == (%t ? "live" : "refused")`, readable == "a"))
		tabs = append(tabs, tab)
	}
	all := s.publish("a", 1, 1)
	tabs[0].wants(all...)
	tabs[0].close()
	tabs[2].wants(append(all, s.publish("a", 2, 2)...)...)
	tabs[1].wants([]string{}...)
	tabs[4].wants([]string{}...)
}

func TestScriptKeys(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("node is not installed")
	}
	relay := startRelay(t, "-dev", "-plain", "127.0.0.1:0", "-set", "topics.keys=10000", "-set", "topics.bytes=8MiB")
	ctx, cancel := context.WithTimeout(t.Context(), hangLimit)
	defer cancel()
	if out, err := exec.CommandContext(ctx, "node", "testdata/script/keys.mjs", relay.URL("plain")).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestScriptOptions(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("node is not installed")
	}
	relay := startRelay(t, "-plain", "127.0.0.1:0", "-set", "access.secret="+storySecret, "-set", "access.public=open/*")
	ctx, cancel := context.WithTimeout(t.Context(), hangLimit)
	defer cancel()
	page := exec.CommandContext(ctx, "node", "testdata/script/options.mjs", relay.URL("plain"))
	page.Env = append(os.Environ(), "SECRET="+storySecret)
	if out, err := page.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// Tabs that were rendered at different times, and whose function gives the same token, end up on one stream.
func TestScriptTabsWithATokenAndARenderedPage(t *testing.T) {
	t.Parallel()
	s := newSite(t, startRelay(t, "-plain", "127.0.0.1:0", "-set", "access.secret="+storySecret).URL("plain"))
	token, err := origin.Token{Read: []string{"a"}, Expires: time.Now().Add(time.Hour)}.Sign(storySecret)
	if err != nil {
		t.Fatal(err)
	}
	var tabs []*siteTab
	for n := range 2 {
		s.publish("a", 3*n+1, 3*n+3)
		tab := s.open("unused")
		tab.run(fmt.Sprintf(`(async () => {
			const token = async () => %q, headers = { Authorization: "Bearer " + await token() };
			const initial = await (await fetch("/events/a?from=state&format=json", { headers })).json();
			window.list = (await import("/freshet.js")).follow("a", { relay: "/", from: "state", initial, token })
				.on("message", (e) => seen.push("a message " + e.text));
		})()`, token))
		tab.await("it is live", "window.list?.state().stale === false")
		tabs = append(tabs, tab)
	}
	s.awaitStreams(1)
	tabs[1].wants(s.publish("a", 7, 7)...)
	for _, tab := range tabs {
		tab.await("it has the state", `[...list.state().values()].map((e) => e.text).sort().join() == "5,6,7"`)
	}
}
