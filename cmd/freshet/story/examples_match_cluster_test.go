package story

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"freshet/cmd/freshet/child"
)

// startMatchCluster starts three relays with the example's configuration, which need no liveness events.
func startMatchCluster(t *testing.T) (relays []*chaosRelay) {
	addresses, err := child.FreeAddresses(12)
	if err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(t.TempDir(), "relay.yaml")
	text := strings.ReplaceAll(readDoc(t, "examples/match-page/relay.yaml"), "event_timeout: 30s", "event_timeout: 1h")
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		r := newChaosRelay(t, fmt.Sprint("r", i+1), [4]string(addresses[4*i:]), []string{addresses[2], addresses[6], addresses[10]})
		r.keepHistory()
		r.args = append(r.args, "-config", config, "-set", "cluster.expect=3", "-set", "cors.origins=*")
		relays = append(relays, r)
	}
	startAll(t, relays)
	return relays
}

// A relay hangs with the first attempt of a snapshot, and wakes after the next goal. Then the match ends.
func TestScriptShowsTheFinalScore(t *testing.T) {
	t.Parallel()
	for _, transport := range []string{"sse", "websocket"} {
		t.Run(transport, func(t *testing.T) { testFinalScore(t, transport) })
	}
}

func testFinalScore(t *testing.T, transport string) {
	s := &matchSite{t: t, token: chaosToken, open: startBrowser(t), replies: child.NewTranscript()}
	relays := startMatchCluster(t)
	s.startBackend(relays[0].url, relays[1].url, relays[2].url)
	s.publish(`isAlive = false;
		globalThis.summaryOf = (...score) => ({ ...leeds, status: "live", minute: 90, score });
		setSummary("eng/1", summaryOf(1, 1), "goal"); comment(1, 2); setChances("eng/1", { minute: 0, home: 40, away: 30 })`)

	// Each visitor has an address of its own, since a browser allows only six streams to one without TLS.
	visit := func(name, relay string) *matchVisitor {
		return s.visit(name, s.serve(relay, `undefined : "websocket"`, "undefined : "+strconv.Quote(transport)))
	}
	want := matchScreen{commentary: commentaryOf(2, 1), chart: "Home 40% Away 30% 1 bars"}
	setScore := func(score string) {
		want.score = "Leeds " + score + " <b>Hull 90′"
		want.list = want.score
	}
	see := func(stage string, v *matchVisitor, maxGoals int) {
		t.Helper()
		v.sees(stage, want)
		// A page that a stall has made stale rightly keeps quiet.
		if got, err := strconv.Atoi(v.match.evaluate("String(goals)")); err != nil || got > maxGoals {
			t.Fatalf("%s: %s has announced %d goals (%v), want at most %d", stage, v.name, got, err, maxGoals)
		}
	}
	path := newProxy(t, relays[0].url)
	resuming := visit("a resuming page", path.URL())
	open := visit("an open page", relays[1].url)
	setScore("1–1")
	see("a draw", resuming, 0)
	see("a draw", open, 0)
	eventually(t, "the page uses "+transport, func() (string, bool) {
		sockets := relays[1].count("freshet_relay_websockets")
		return fmt.Sprint(sockets, " WebSockets"), (sockets > 0) == (transport == "websocket")
	})

	path.Shut()
	if err := relays[0].pause(); err != nil {
		t.Fatal(err)
	}
	s.publish(`publisher.snapshot([{ topic: "matches/eng/1", key: "summary", event: "goal", data: summaryOf(1, 1) }])`)
	see("a hung relay", open, 0)
	s.publish(`setSummary("eng/1", summaryOf(2, 1), "goal")`)
	setScore("2–1")
	see("the winning goal", open, 1)
	if err := relays[0].resume(); err != nil {
		t.Fatal(err)
	}
	woken := visit("a page at the relay that woke", relays[0].url)
	see("the relay is back", woken, 0)

	s.publish(`closeMatch("eng/1")`)
	path.ForwardTo(relays[0].url)
	const endBackoff = `for (const page of [window, frames[0]]) page?.dispatchEvent(new Event("online"))`
	resuming.list.run(endBackoff)
	resuming.match.run(endBackoff)
	want.list = noMatches
	see("the end", open, 1)
	see("the end", woken, 0)
	see("the end", visit("a late page", relays[2].url), 0)
	see("the end", resuming, 0)
}
