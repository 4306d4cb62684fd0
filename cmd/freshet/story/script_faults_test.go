package story

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"freshet/origin"
)

// The script against a real relay, through failing proxies, networks and logins.
func TestScriptSurvivesFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("node is not installed")
	}
	relay := startRelay(t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "access.secret="+storySecret, "-set", "access.public=open/*")
	ctx, cancel := context.WithTimeout(t.Context(), hangLimit)
	defer cancel()
	page := exec.CommandContext(ctx, "node", "--experimental-websocket", "testdata/script/faults.mjs", relay.URL("plain"), relay.URL("admin"))
	page.Env = append(os.Environ(), "SECRET="+storySecret)
	if out, err := page.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// A tab with the released script and tabs with this one each get every event once, from a leader of
// their own kind.
func TestScriptBesideTheReleasedOne(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	released, err := exec.CommandContext(t.Context(), "git", "show", "716fa84:relay/script/freshet.js").Output()
	if err != nil {
		t.Skip("release 0.3.0 is not in this checkout:", err)
	}
	s := newSite(t, startRelay(t, "-plain", "127.0.0.1:0").URL("plain"))
	all := s.publish("news", 1, 3)
	old := s.open("unused")
	old.run(`following.close();
		import(URL.createObjectURL(new Blob([` + strconv.QuoteToASCII(string(released)) + `], { type: "text/javascript" })))
			.then((m) => m.follow("news", { relay: "/", from: "oldest" }).on("message", (e) => seen.push("news message " + e.text)))`)
	old.wants(all...)
	options := map[string]any{"from": "oldest"}
	first, second := s.open("news", options), s.open("news", options)
	all = append(all, s.publish("news", 4, 6)...)
	for _, tab := range []*siteTab{old, first, second} {
		tab.wants(all...)
	}
	s.awaitStreams(2)

	first.close()
	all = append(all, s.publish("news", 7, 9)...)
	old.wants(all...)
	second.wants(all...)
}

// A tab must not get the keys of a leader whose cookie has been replaced, and refresh() reaches that leader.
func TestScriptTabsAfterAChangeOfCookie(t *testing.T) {
	t.Parallel()
	s := newSite(t, startRelay(t, "-plain", "127.0.0.1:0", "-set", "access.secret="+storySecret, "-set", "access.cookie=login").URL("plain"))
	all := s.publish("a", 1, 2)
	blank := s.open("unused")
	var tabs []*siteTab
	for i, key := range []string{"1", "2"} {
		grants := []origin.Grant{{Topics: []string{"a"}, Keys: []string{key}}}
		token, err := origin.Token{Grants: grants, Expires: time.Now().Add(time.Hour)}.Sign(storySecret)
		if err != nil {
			t.Fatal(err)
		}
		blank.run(fmt.Sprintf(`document.cookie = "login=%s"`, token))
		tab := s.open("a", map[string]any{"from": "state"})
		tab.wants(`a freshet.state {"topic":"a"}`, all[i])
		tabs = append(tabs, tab)
	}
	tabs[1].run("following.refresh()")
	for _, tab := range tabs {
		tab.await("it has the new login's keys", `[...following.state().keys()].join() == "2" && !following.state().stale`)
	}
}

// Tabs that share a stream say that they are stale when it falls silent, and replace it. Subscribers hear
// of that although nothing arrives. A map that begins with subscribe has pulses too.
func TestScriptMarksASilentStream(t *testing.T) {
	t.Parallel()
	s := newSite(t, startRelay(t, "-plain", "127.0.0.1:0", "-set", "pulse=1s").URL("plain"))
	tabs := []*siteTab{s.open("a"), s.open("a")}
	for _, tab := range tabs {
		tab.await("it is live", `window.statuses?.at(-1) == "live"`)
		tab.run(`following.subscribe((state) => (window.shown = [state.stale, statuses.at(-1), state.get("1")?.text].join()))`)
	}
	s.publish("a", 1, 1)
	for _, tab := range tabs {
		tab.await("it is current", `window.shown == "false,live,1"`)
		tab.run(`following.subscribe(() => (window.wasMarked ||= shown == "true,live,1"))`)
	}
	s.awaitStreams(1)

	s.silent.Store(true)
	s.publish("a", 4, 4)
	for _, tab := range tabs {
		tab.await("it is marked while its stream is open", `window.wasMarked`)
	}
	s.silent.Store(false)
	for _, tab := range tabs {
		tab.await("it is current again", `shown == "false,live,4"`)
	}
}
