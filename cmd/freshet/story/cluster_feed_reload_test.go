package story

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"freshet/cmd/freshet/child"
)

// An allow-list is corrected at the origin, so the relay's reload changes no setting.
func TestReloadEndsFeedUnreadable(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	o := newPickyOrigin(t)
	o.treat(answering(http.StatusForbidden), "r1")
	addresses, err := child.FreeAddresses(8)
	if err != nil {
		t.Fatal(err)
	}
	var relays []*chaosRelay
	for i, name := range []string{"r1", "r2"} {
		file := filepath.Join(t.TempDir(), "freshet.yaml")
		settings := fmt.Appendf(nil, "feeds: [{%s, headers: {Relay: %s}}]", o.settings("poll"), name)
		if err := os.WriteFile(file, settings, 0o600); err != nil {
			t.Fatal(err)
		}
		r := newChaosRelay(t, name, [4]string(addresses[4*i:]), []string{addresses[2]})
		r.args = append(r.args, "-config", file)
		relays = append(relays, r)
		startAll(t, relays[i:])
	}
	home := relays[0]
	if err := home.output.Await("feed moved to another relay", 3*patience); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the alert", func() (string, bool) { return "absent", home.count("freshet_feed_unreadable") == 1 })

	o.treat(nil, "r1")
	if err := home.process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the alert's end", func() (string, bool) { return "raised", home.count("freshet_feed_unreadable") == 0 })
}
