package story

import (
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"freshet/cmd/freshet/child"
)

// A topic with more epochs than 0.8.0 remembers goes from a release to this source and back: first in
// a single relay's history, and then in a cluster. Its retained events are recent, or 0.8.0 would crash by itself.
func TestReleaseOldTopic(t *testing.T) { forReleases(t, releases[7:], testOldTopic) }

func testOldTopic(t *testing.T, old release) {
	const retained = 50
	release, folder := old.dir(t), t.TempDir()
	settings := func(name string) []string {
		return []string{"-set", "history.dir=" + filepath.Join(folder, name), "-set", fmt.Sprint("topics.events=", retained)}
	}
	var events []string
	publishAndReplay := func(url string) {
		n := len(events)
		id := exchange{Method: "POST", Path: "/events/news", Token: chaosToken, Body: fmt.Sprint(n), Status: http.StatusCreated}.check(t, url)
		events = append(events, fmt.Sprint(id, " =", n))
		exchange{Path: "/events/news?from=oldest", Status: http.StatusOK, Events: events[max(0, n+1-retained):]}.check(t, url)
		if t.Failed() {
			t.FailNow()
		}
	}
	flags := append(settings("r1"), "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "drain=10ms", "-set", "publish.tokens="+chaosToken)
	for start := range 145 {
		cmd := relayCommand(t, flags...)
		if start < 132 || start == 140 {
			cmd = releaseCommand(release, flags...)
		}
		r := startCommand(t, cmd)
		publishAndReplay(r.URL("plain"))
		if err := r.Stop(); err != nil {
			t.Fatalf("start %d: %v\n%s", start, err, r.output)
		}
	}

	addresses, err := child.FreeAddresses(12)
	if err != nil {
		t.Fatal(err)
	}
	var relays []*chaosRelay
	for i := range 3 {
		r := newChaosRelay(t, fmt.Sprint("r", i+1), [4]string(addresses[4*i:]), []string{addresses[2], addresses[6], addresses[10]})
		r.args = append(append(r.args, settings(r.name)...), "-set", "cluster.expect=3")
		r.useRelease(release)
		relays = append(relays, r)
	}
	startAll(t, relays)
	for _, isRollback := range []bool{false, true} {
		for _, r := range relays {
			if err := r.leave(); err != nil {
				t.Fatal(err)
			}
			r.launch = nil
			if isRollback {
				r.useRelease(release)
			}
			startAll(t, []*chaosRelay{r})
			for _, each := range relays {
				publishAndReplay(each.url)
			}
		}
	}
}
