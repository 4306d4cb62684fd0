package story

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
)

// The origin withdraws a key, and the new one reaches the feed's home last. The next relay in the feed's order is of
// 0.9.0, and would hand the feed back.
func newKeyInMixedCluster(t *testing.T) {
	t.Parallel()
	release := releases[slices.IndexFunc(releases, func(r release) bool { return r.number == "0.9.0" })].dir(t)
	o, files := newPickyOrigin(t), t.TempDir()
	addresses, err := child.FreeAddresses(12)
	if err != nil {
		t.Fatal(err)
	}
	order := feedOrder(ownedByR1("sse"), threeRelays)
	atOlder := "other"
	for feedOrder(atOlder, threeRelays)[0] != order[1] {
		atOlder += "x"
	}
	setKey := func(r *chaosRelay, key string) {
		const form = `feeds: [{%s, headers: {Relay: %s}}, {url: "%s/sse/other", topic: %s, headers: {Relay: %s}}]`
		if err := os.WriteFile(filepath.Join(files, r.name), fmt.Appendf(nil, form, o.settings("sse"), key, o.url, atOlder, r.name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	reload := func(r *chaosRelay) {
		setKey(r, r.name)
		if err := r.process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
	var relays []*chaosRelay
	for i, m := range order {
		r := newChaosRelay(t, m.Name, [4]string(addresses[4*i:]), []string{addresses[2]})
		r.args = append(r.args, "-config", filepath.Join(files, r.name))
		setKey(r, "withdrawn")
		relays = append(relays, r)
	}
	home, older, heir := relays[0], relays[1], relays[2]
	older.useRelease(release)
	startAll(t, relays[:1])
	startAll(t, relays[1:])
	eventually(t, "the older relay has its feed at once", func() (string, bool) {
		return o.reader("/sse/other"), o.reader("/sse/other") == older.name
	})

	reload(older)
	reload(heir)
	o.treat(answering(http.StatusUnauthorized), "withdrawn")
	if err := home.output.Await(`feed moved to another relay.*`+heir.name+`.*401 Unauthorized`, patience); err != nil {
		t.Fatal(err)
	}
	awaitBlames := func(want float64) {
		eventually(t, fmt.Sprint(want, " unreadable feeds"), func() (string, bool) { return "", home.count("freshet_feed_unreadable") == want })
	}
	awaitBlames(1)
	time.Sleep(6 * time.Second) // three times what a handover waits
	if others := o.visitsSince(o.began, "/sse", home.name, older.name); len(others) > 0 || heir.count("freshet_feeds_pulled") != 1 {
		t.Errorf("the feed has not stayed at %s: %+v", heir.name, others)
	}
	reload(home)
	awaitBlames(0)
}
