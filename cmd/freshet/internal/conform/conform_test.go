package conform

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// The tests mostly wait, so more of them run at once than there are processors.
func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "40") // what -parallel says wins
	os.Exit(m.Run())
}

func node(t *testing.T, arguments ...string) *exec.Cmd {
	t.Helper()
	if testing.Short() {
		t.Skip("runs another program")
	}
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("node is not installed; make tools does that")
	}
	// go test keeps a result until a file changes that the test has looked at.
	if _, err := os.ReadDir("testdata"); err != nil {
		t.Fatal(err)
	}
	command := exec.Command("node", arguments...)
	command.Stderr = t.Output()
	return command
}

// passes runs the suite, and returns how many scenarios were skipped.
func passes(t *testing.T, adapter *exec.Cmd, o Options) (skipped int) {
	t.Helper()
	results, err := Run(t.Context(), adapter, o)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results {
		if r.Step != "" {
			t.Errorf("%s: the client must %s\n%s", r.Scenario, r.Step, r.Details)
		}
		if r.Skipped != "" {
			skipped++
		}
	}
	return skipped
}

func TestReferenceClientPasses(t *testing.T) {
	t.Parallel()
	if skipped := passes(t, node(t, "testdata/reference.mjs"), Options{Quick: true}); skipped > 0 {
		t.Errorf("%d scenarios were skipped", skipped)
	}
}

func TestReferenceClientReplacesALateConnection(t *testing.T) {
	t.Parallel()
	passes(t, node(t, "testdata/reference.mjs"), Options{Only: regexp.MustCompile("silence/late-pulses")})
}

func TestClientWithoutPulsesPasses(t *testing.T) {
	t.Parallel()
	if skipped := passes(t, node(t, "testdata/reference.mjs", "pulses"), Options{}); skipped != len(pulseScenarios)+len(returnScenarios) {
		t.Errorf("%d scenarios were skipped, want the %d that need pulses", skipped, len(pulseScenarios)+len(returnScenarios))
	}
}

// omissions are the parts of rules that the reference client can leave out, and where that shows.
var omissions = []struct{ part, scenario, step string }{
	{"clear", "state/gap", "show only the snapshot"},
	{"remove", "state/removal", "show no removed key"},
	{"every", "state/every-2s", "ask for only the latest"},
	{"gap", "state/other-messages", "show its values after a gap"},

	{"resume", "resume/after-a-cut", "resume with its last id"},
	{"encode", "resume/after-a-cut", "resume with its last id"},
	{"keep-id", "resume/after-a-cut", "resume with its last id"},
	{"log", "resume/another-log", "show the values of another log"},
	{"resume-partial", "resume/partial-snapshot", "show the keys that it lacked"},
	{"catch-up", "resume/catch-up", "ask for the state"},
	{"keep-values", "resume/catch-up", "show its old values"},
	{"old-keys", "resume/catch-up", "show only the keys"},

	{"stale", "marks/disconnected", "be stale"},
	{"source", "marks/source-outage", "show a topic as stale"},
	{"source-reset", "marks/source-outage-without-pulses", "show no mark if the source has recovered"},
	{"partial", "marks/partial", "show a snapshot that lacks keys"},
	{"keys-partial", "keys/partial-without-pulses", "show the state as partial"},
	{"loading", "marks/loading", "be loading"},
	{"proof", "marks/first-pulse", "show its values as stale until the first pulse"},
	{"expiry", "marks/pulses-stop", "show a topic as stale once its proof"},
	{"age", "marks/old-pulses", "show its values as stale while pulses arrive"},
	{"own-clock", "marks/slow-from-the-start", "show its values as stale on a link"},
	{"slow-open", "marks/slow-with-a-wrong-clock", "show its values as stale on a link"},
	{"offset", "marks/clock-behind", "show no mark although"},
	{"new-offset", "marks/relay-with-another-clock", "show no mark at a relay"},
	{"interval", "marks/stated-interval", "take a pulse as proof"},
	{"drop-proof", "marks/proof-after-a-cut", "show its values as stale until the new"},
	{"state-proof", "marks/later-snapshot", "show a later snapshot as stale"},
	{"behind", "marks/named-topics", "show only the topic that a pulse has in behind"},
	{"absent", "marks/absent-key", "show an empty map as partial"},

	{"origin", "reconnect/erased", "be refused"},
	{"proxy", "reconnect/proxy-404", "try again"},
	{"end", "reconnect/end", "show the last values"},
	{"end-reason", "reconnect/proxy-closes", "show the current value"},
	{"retry", "reconnect/drain", "wait as long"},
	{"backoff", "reconnect/backoff", "back off"},
	{"from-zero", "reconnect/from-zero", "spread its first attempt"},
	{"move", "reconnect/move", "ask to be moved"},
	{"keep-proof", "reconnect/move", "show no mark in"},
	{"move-repeats", "reconnect/move-refused", "show no mark in"},
	{"move-delay", "reconnect/move-later", "wait as long"},
	{"turn", "reconnect/crowd", "wait as long"},

	{"watchdog", "silence/dead-connection", "show the current value"},
	{"heartbeat", "silence/quiet-topic", "keep a quiet connection"},
	{"bound", "silence/no-pulse", "show the current value after twice"},
	{"doubling", "silence/slow-value", "show a value that takes longer"},
	{"guess", "silence/slow-request", "check an offset"},

	{"renew-4401", "login/revoked", "show updates with a new token"},
	{"renew-4403", "login/revoked-while-away", "show updates with a new token"},
	{"at-once", "login/revoked", "show updates with a new token"},
	{"denied", "login/denied", "be refused"},
	{"refresh", "login/refresh", "show the keys of its new plan"},
	{"logout", "login/logout", "drop its values at a logout"},
	{"logged-out", "login/logout-elsewhere", "show no value, and be refused"},
	{"refused-values", "login/next-user-denied", "show no value of the last user"},

	{"escape", "keys/escapes", "show keys with special characters"},
	{"drop", "keys/change", "show no key that it has dropped"},
	{"in-flight", "keys/event-in-flight", "show no dropped key"},
	{"offline-keys", "keys/while-disconnected", "show a key that it added"},
	{"unconfirmed", "keys/message-lost", "show an added key"},
	{"one-at-a-time", "keys/there-and-back", "show no removed key"},
	{"ended-keys", "keys/ended-topic", "show an added key"},
	{"keys-error", "keys/too-many", "be refused"},

	{"bytes", "deltas/unicode", "decode each delta"},
	{"checksum", "deltas/wrong-base", "show the right value"},
	{"id-after-delta", "deltas/wrong-base", "show the right value"},
}

func TestEachOmissionFails(t *testing.T) {
	t.Parallel()
	// Dozens of adapters that start at once would starve those of the other tests. One has started when
	// its scenario waits for the first step.
	starting := make(chan struct{}, 2)
	for _, o := range omissions {
		t.Run(o.part, func(t *testing.T) {
			t.Parallel()
			starting <- struct{}{}
			started := sync.OnceFunc(func() { <-starting })
			defer started()
			results, err := Run(t.Context(), node(t, "testdata/reference.mjs", o.part), Options{
				Only: regexp.MustCompile("^" + o.scenario + "$"),
				// Only the step that is to fail has less time, but more than a right client needs for it.
				Patience: func(step string) time.Duration {
					started()
					if strings.HasPrefix(step, o.step) {
						return 2 * shortSilence
					}
					return DefaultPatience
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			if r := results[0]; !strings.HasPrefix(r.Step, o.step) {
				t.Errorf("%s failed at %q, want %q\n%s", r.Scenario, r.Step, o.step, r.Details)
			}
		})
	}
}

// The protocol has at most eight rules, and the suite has a group of scenarios for each.
func TestEachRuleHasScenarios(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(checkout, "docs/reference/writing-a-client.md"))
	if err != nil {
		t.Fatal(err)
	}
	groups := map[string]bool{}
	for _, o := range omissions {
		group, _, _ := strings.Cut(o.scenario, "/")
		groups[group] = true
	}
	if rules := len(regexp.MustCompile(`(?m)^### \d+\. `).FindAll(page, -1)); rules > 8 || rules != len(groups) {
		t.Errorf("the page has %d rules, and omissions fail in %d groups of scenarios", rules, len(groups))
	}
}

func TestBrokenAdapters(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	const ready = `echo '{"ready":true}'; read line; `
	for script, want := range map[string]string{
		`exit 3`:                   "it has ended early (exit status 3)",
		`echo starting; read line`: `its first line is "starting"`,
		`echo '{"ready":true,"without":["keys"]}'`:      `without may list only "delta" and "pause"`,
		`echo '{"ready":true,"with":["keys"]}'`:         `with may list only`,
		ready + `exit 0`:                                "it has ended early",
		ready + `echo connecting`:                       "write logs to standard error",
		ready + `echo '{"client":"x","status":"open"}'`: "status must be",
		ready + `echo '{"client":"x","status":"live"}'`: "client must be",
	} {
		// The adapter stays, since what an ended one has written is awaited for only stopLimit.
		_, err := Run(t.Context(), exec.Command("sh", "-c", script+"; read line"), Options{Only: regexp.MustCompile("state/values")})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", script, err, want)
		}
	}
}

func TestScenariosWaitForASlowAdapter(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	script := fmt.Sprintf(`echo '{"ready":true}'; head -n %d >/dev/null`, maxStarting+1)
	began := time.Now()
	_, err := Run(t.Context(), exec.Command("sh", "-c", script), Options{Quick: true})
	if err == nil || !strings.Contains(err.Error(), "it has ended early") {
		t.Fatalf("got %v, want the adapter's end", err)
	}
	if took := time.Since(began); took < firstReportWait {
		t.Errorf("an adapter that reports nothing got more than %d commands in %v", maxStarting, took)
	}
}

func FuzzReport(f *testing.F) {
	f.Add([]byte(`{"client":"a","status":"live","topics":{"t":{"values":{"k":"v"},"stale":true}}}`))
	f.Add([]byte(`{"ready":true,"without":["delta"]}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		a := &adapter{reports: map[string][]report{"a": nil}}
		_ = a.readGreeting(line)
		if err := a.readReport(line); (err == nil) != (len(a.reportsOf("a")) == 1) {
			t.Errorf("the error is %v, and the reports are %v", err, a.reports)
		}
	})
}
