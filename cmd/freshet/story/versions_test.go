package story

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func startVersioned(t *testing.T) *program {
	return startProgram(t, append(plainFlags("127.0.0.1:0"), "-set", `topics.rules=[{match: scores, version: "{v}"}]`)...)
}

func TestNodePublisherReportsDrops(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	cmd := publisherCommand(t, "node", "testdata/publisher/outdated.mjs")
	cmd.Env = append(cmd.Env, "FRESHET_URL="+startVersioned(t).URL("plain"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// The command of each release with batches takes a drop for a success. It uses that release's Go SDK.
func TestReleasePublisherAcceptsDrops(t *testing.T) { forReleases(t, releases[1:], testAcceptsDrops) }

func testAcceptsDrops(t *testing.T, old release) {
	program, relay := filepath.Join(old.dir(t), "freshet"), startVersioned(t)
	for _, c := range []struct{ args, input string }{
		{`-key k scores {"v":5}`, ""},
		{`-key k scores {"v":4}`, ""},
		{"-batch", `{"topic":"scores","key":"k","data":{"v":3}}`},
		{"-sse scores", "key: k\ndata: {\"v\":2}\n\n"},
	} {
		cmd := exec.CommandContext(t.Context(), program, strings.Fields("publish "+c.args)...)
		cmd.Env = []string{"FRESHET_URL=" + relay.URL("plain")}
		cmd.Stdin = strings.NewReader(c.input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("publish %s: %v\n%s", c.args, err, out)
		}
	}
	if got := relay.metric(t, "freshet_relay_outdated_events_total"); got != 3 {
		t.Errorf("%v events were dropped, want 3", got)
	}
}
