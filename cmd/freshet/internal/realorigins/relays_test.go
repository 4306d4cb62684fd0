package realorigins

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/origin/sse"
)

// patience bounds each wait. It is reached only if a test fails.
const patience = 90 * time.Second

var binaries string

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "16") // the tests mostly wait; what -parallel says wins
	var err error
	if binaries, err = os.MkdirTemp("", "freshet"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(binaries)
	m.Run()
}

var build = sync.OnceValue(func() error {
	// go test keeps a result until a file changes that the test has looked at.
	for _, pattern := range []string{"../../*.go", "../../*/*.go", "../*/*.go", "../../../../origin/*.go", "../../../../origin/internal/*/*.go"} {
		if _, err := filepath.Glob(pattern); err != nil {
			return err
		}
	}
	out, err := exec.Command("go", "build", "-buildvcs=false", "-o", binaries, "freshet/cmd/freshet").CombinedOutput()
	if err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
})

func freshet(t *testing.T, args ...string) *exec.Cmd {
	must(t, build())
	cmd := exec.CommandContext(t.Context(), filepath.Join(binaries, "freshet"), args...)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+t.TempDir())
	return cmd
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, what string, isTrue func() bool) {
	t.Helper()
	if !within(patience, isTrue) {
		t.Fatalf("waited in vain until %s", what)
	}
}

func within(limit time.Duration, isTrue func() bool) bool {
	for end := time.Now().Add(limit); !isTrue(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

func freeAddresses(t *testing.T, n int) []string {
	addresses, err := child.FreeAddresses(n)
	must(t, err)
	return addresses
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "freshet.yaml")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func get(t *testing.T, address string) []byte {
	t.Helper()
	response, err := http.Get(address)
	must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(t, err)
	return body
}

// startRelays starts a cluster of two that has a feed. It begins with r1, which ranks first for the feed: a later
// move would be an unplanned failover.
func startRelays(t *testing.T, feed string) (relays [2]*child.Process) {
	addresses := freeAddresses(t, 4)
	for i := range relays {
		const form = `
listen: {public: "off", plain: "127.0.0.1:0", admin: "127.0.0.1:0"}
cluster: {name: r%d, gossip: %q, links: %q, join: [%q], expect: %d}
feeds: [%s]`
		file := writeFile(t, fmt.Sprintf(form, 1-i, addresses[i], addresses[2+i], addresses[0], i+1, feed))
		cmd, log := freshet(t, "run", "-until-stdin-ends", "-dev", "-config", file), child.NewTranscript()
		cmd.Stderr = log
		relay, err := child.Start(cmd)
		must(t, err)
		relays[i] = relay
		t.Cleanup(func() {
			_ = relay.Kill() // it may have ended
			if t.Failed() {
				t.Logf("relay r%d:\n%s", 1-i, log)
			}
		})
	}
	return relays
}

func pullsTheFeed(t *testing.T, relay *child.Process) bool {
	return strings.Contains(string(get(t, relay.URL("admin")+"/metrics")), "\nfreshet_feeds_pulled 1\n")
}

// A viewer follows the topic at one relay.
type viewer struct {
	topic string // its URL

	mu   sync.Mutex
	got  map[string]bool // by data
	gaps int
}

func newViewer(t *testing.T, relay *child.Process) *viewer {
	v := &viewer{topic: relay.URL("plain") + "/events/scores", got: map[string]bool{}}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, v.topic, nil)
	must(t, err)
	request.Header.Set("Accept", "text/event-stream")
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	if response.StatusCode != http.StatusOK {
		t.Fatalf("the relay responded %s", response.Status)
	}
	go func() {
		defer response.Body.Close()
		for e, err := range sse.NewReader(response.Body).All() {
			if err != nil {
				return
			}
			v.mu.Lock()
			v.got[string(e.Data)] = true
			if e.Type == sse.TypeGap {
				v.gaps++
			}
			v.mu.Unlock()
		}
	}()
	return v
}

func (v *viewer) has(data string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.got[data]
}

func (v *viewer) gapCount() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.gaps
}

// state returns the values that a page shows, by key, and whether they are marked as partial.
func (v *viewer) state(t *testing.T) (values map[string]string, isPartial bool) {
	var page struct {
		Events  []struct{ Key, Data string }
		Partial bool
	}
	must(t, json.Unmarshal(get(t, v.topic+"?from=state&format=json"), &page))
	values = map[string]string{}
	for _, e := range page.Events {
		values[e.Key] = e.Data
	}
	return values, page.Partial
}
