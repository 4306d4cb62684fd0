package story

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cluster"
	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/node"
	"freshet/relay/access"
)

const sourceRoot = "../../.."

// A release is a commit with which this source stays compatible.
type release struct {
	number, commit string
	build          func() (dir string, err error) // once
}

// releases lists them, oldest first.
var releases = []release{
	newRelease("0.1.0", "b169046"),
	newRelease("0.2.0", "48b57de"),
	newRelease("0.3.0", "716fa84"),
	newRelease("0.4.0", "f1004a0"),
	newRelease("0.5.0", "7bcaf6c8"),
	newRelease("0.6.0", "874ad2ce"),
	newRelease("0.7.0", "aae7bb8e"),
	newRelease("0.8.0", "99d02d2e"),
	newRelease("0.9.0", "ddd25ebf"),
	newRelease("0.10.0", "03e19533"),
	newRelease("0.11.0", "618ebbf6"),
	newRelease("0.12.0", "ec506c7b"),
}

func newRelease(number, commit string) release {
	return release{number, commit, sync.OnceValues(func() (dir string, err error) {
		dir = filepath.Join(os.Getenv("XDG_CONFIG_HOME"), "release-"+number)
		if _, err := runIn(sourceRoot, "sh", "-ec", `mkdir "$1"; git archive "$2" | tar x -C "$1"`, "sh", dir, commit); err != nil {
			return "", err
		}
		_, err = runIn(dir, "go", "build", "-ldflags=-w", "./cmd/freshet")
		return dir, err
	})}
}

// forReleases runs a parallel subtest for each release.
func forReleases(t *testing.T, list []release, test func(*testing.T, release)) {
	t.Parallel()
	for _, r := range list {
		t.Run(r.number, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// runIn runs a command with the settings of "make build", and so shares its build cache.
// GOGC only makes the compiler faster, and so does leaving out a release's debugging information.
func runIn(dir string, command ...string) (string, error) {
	flags := "-trimpath -buildvcs=false"
	if dir != sourceRoot {
		flags += " -gcflags=freshet/...=-dwarf=false"
	}
	var stderr strings.Builder
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOFLAGS="+flags, "GOGC=400")
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", command, err, out, &stderr)
	}
	return string(out), err
}

// dir returns a directory with the release's source and its binary, freshet.
func (r release) dir(t testing.TB) string {
	t.Helper()
	if testing.Short() {
		t.Skip("runs another program")
	}
	if _, err := runIn(sourceRoot, "git", "cat-file", "-e", r.commit+"^{commit}"); err != nil {
		t.Skipf("release %s cannot be built: this is a source archive or a shallow clone without commit %s", r.number, r.commit)
	}
	dir, err := r.build()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func releaseCommand(dir string, flags ...string) *exec.Cmd {
	return exec.CommandContext(context.Background(), filepath.Join(dir, "freshet"), append([]string{"run", "-until-stdin-ends"}, flags...)...)
}

// useRelease makes the relay start from the binary in dir.
func (r *chaosRelay) useRelease(dir string) {
	r.launch = func() (execution, error) {
		cmd := releaseCommand(dir, r.args...)
		cmd.Stderr = r.output
		process, err := child.Start(cmd)
		if err != nil {
			return nil, err
		}
		return process, nil
	}
}

func TestReleaseAPI(t *testing.T) { forReleases(t, releases, testAPI) }

func testAPI(t *testing.T, old release) {
	release, exported := old.dir(t), filepath.Join(t.TempDir(), "api")
	if _, err := exec.LookPath("apidiff"); err != nil {
		t.Skip("apidiff is not installed; make tools does that")
	}
	if _, err := runIn(release, "apidiff", "-m", "-w", exported, "freshet"); err != nil {
		t.Fatal(err)
	}
	if out, err := runIn(sourceRoot, "apidiff", "-m", "-incompatible", exported, "freshet"); err != nil || out != "" {
		t.Errorf("programs written against %s would break: %v\n%s", old.number, err, out)
	}
}

// Three relays go from the release to this source under load, and one of them back and forth.
func TestReleaseRollingUpgrade(t *testing.T) { forReleases(t, releases, testRollingUpgrade) }

func testRollingUpgrade(t *testing.T, old release) {
	release := old.dir(t)
	relayCommand(t) // builds it now, not while a relay is down
	addresses, err := child.FreeAddresses(12)
	if err != nil {
		t.Fatal(err)
	}
	var relays []*chaosRelay
	for i := range 3 {
		r := newChaosRelay(t, fmt.Sprint("r", i+1), [4]string(addresses[4*i:]), []string{addresses[2], addresses[6], addresses[10]})
		r.keepHistory()
		r.args = append(r.args, "-set", "cluster.expect=3")
		r.useRelease(release)
		relays = append(relays, r)
	}
	startAll(t, relays)
	var turn atomic.Int64
	anyRelay := func(int) string { return relays[turn.Add(1)%3].url }
	var posters []*poster
	var watchers [6][]*watcher // by topic: one that stays with each relay, and one that moves
	for i := range watchers {
		topic := fmt.Sprint("match/", i)
		for _, r := range relays {
			watchers[i] = append(watchers[i], watch(t, "at "+r.name, topic, manners[0], func() string { return r.url }))
		}
		watchers[i] = append(watchers[i], watch(t, "moving", topic, manners[0], func() string { return anyRelay(0) },
			func(w *watcher) { w.hop = time.Second }))
		posters = append(posters, post(t, fmt.Sprint("p", i), topic, 15, 0, anyRelay, func(p *poster) { p.token = chaosToken }))
	}
	for _, step := range []struct {
		relay    int
		outdated []string // afterwards
	}{{1, []string{"r1", "r3"}}, {0, []string{"r3"}}, {0, []string{"r1", "r3"}}, {2, []string{"r1"}}, {0, nil}} {
		awaitMore(15, posters...)
		r := relays[step.relay]
		if err := r.leave(); err != nil {
			t.Fatal(err)
		}
		if r.launch = nil; slices.Contains(step.outdated, r.name) {
			r.useRelease(release)
		}
		startAll(t, []*chaosRelay{r})
		eventually(t, fmt.Sprint("the outdated relays are ", step.outdated, " and all settings agree"), func() (string, bool) {
			var s cluster.Status
			ok := relays[1].ask("/cluster", &s)
			var older, protocol1 []string
			for _, m := range s.Members {
				if m.Version != node.Version() {
					older = append(older, m.Name)
				}
			}
			if old.number == "0.1.0" {
				protocol1 = step.outdated
			}
			return fmt.Sprintf("%+v", s), ok && slices.Equal(older, step.outdated) && slices.Equal(s.Outdated, protocol1) &&
				len(s.Differ)+len(s.Incompatible) == 0
		})
	}
	awaitMore(15, posters...)
	var silence time.Duration
	for i, p := range posters {
		replay := watch(t, "replay", p.topic, manners[0], func() string { return anyRelay(0) })
		checkDeliveries(t, []*poster{p}, append(watchers[i], replay)).inOrder().oneOrder()
		for _, w := range watchers[i] {
			w.leave()
			for k := 1; k < len(w.got); k++ {
				if w.got[k].stream == w.got[k-1].stream {
					silence = max(silence, w.got[k].at.Sub(w.got[k-1].at))
				}
			}
		}
	}
	if t.Logf("longest silence: %v", silence); silence > 3*time.Second {
		t.Error("a relay that stayed up was silent for more than 3 s")
	}
}

// One history goes through the release, this source, the release and this source. Each publishes,
// continues a feed, erases a topic, revokes a token, and writes enough to replace the files of the
// one before.
func TestReleaseRollback(t *testing.T) { forReleases(t, releases, testRollback) }

func testRollback(t *testing.T, old release) {
	release, folder := old.dir(t), t.TempDir()
	var newest atomic.Int64 // of the provider's events, which count from 1
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		last, _ := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64)
		if last == 0 && newest.Load() > 1 {
			t.Errorf("run %d has lost the feed's cursor", newest.Load()-1)
		}
		for id := last + 1; id <= newest.Load(); id++ {
			fmt.Fprintf(w, "id: %d\ndata: %d\n\n", id, id)
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(provider.Close)
	file := filepath.Join(t.TempDir(), "relay.yaml")
	if err := os.WriteFile(file, []byte("feeds: [{url: '"+provider.URL+"', topic: pulled}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := []string{"-config", file, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "history.dir=" + folder, "-set", "history.flush=100ms",
		"-set", "topics.events=8", "-set", "drain=100ms", "-set", "publish.tokens=valid,token0,token1,token2,token3"}
	var events, pulled []string
	for run := range 4 {
		pulled = append(pulled, fmt.Sprintf("%d =%[1]d", newest.Add(1)))
		cmd := relayCommand(t, flags...)
		if run%2 == 0 {
			cmd = releaseCommand(release, flags...)
		}
		inherited, _ := filepath.Glob(filepath.Join(folder, "0*"))
		r := startCommand(t, cmd)
		url := r.URL("plain")
		publish := func(path, data string) string {
			return exchange{Method: "POST", Path: path, Token: "valid", Body: data, Status: http.StatusCreated}.check(t, url)
		}
		id := publish(fmt.Sprint("/events/final?key=k", run), fmt.Sprint(run))
		events = append(events, fmt.Sprint(id, " =", run))
		first, _, _ := strings.Cut(events[0], " ")
		exchange{Path: "/events/final?from=start", Status: http.StatusOK, Events: events}.check(t, url)
		exchange{Path: "/events/final", LastID: first, Status: http.StatusOK, Events: events[1:]}.check(t, url)
		exchange{Path: "/events/pulled?from=start", Status: http.StatusOK, Events: pulled}.check(t, url)
		for before := range run {
			exchange{Path: fmt.Sprint("/events/erased", before, "?from=start"), Status: http.StatusGone}.check(t, url)
			exchange{Method: "POST", Path: "/events/x", Token: fmt.Sprint("token", before), Status: http.StatusForbidden}.check(t, url)
		}
		eventually(t, "the oldest file is replaced", func() (string, bool) {
			publish("/events/filler", strings.Repeat("x", 100_000))
			files, _ := filepath.Glob(filepath.Join(folder, "0*"))
			return fmt.Sprint(files), run == 0 || files[0] != inherited[0]
		})
		publish(fmt.Sprint("/events/erased", run), "private")
		exchange{Method: "DELETE", Path: fmt.Sprint("/events/erased", run, "?forget=true"), Token: "valid", Status: http.StatusNoContent}.check(t, url)
		exchange{Method: "POST", Path: "/revoke?token=" + access.TokenID(fmt.Sprint("token", run)), Status: http.StatusNoContent}.check(t, r.URL("admin"))
		if err := r.Stop(); err != nil || strings.Contains(r.output.String(), "cannot be read") {
			t.Fatalf("run %d: %v\n%s", run, err, r.output)
		}
		if report, _, err := cluster.VerifyHistory(folder); err != nil || len(report.Losses)+len(report.DamagedFiles) > 0 {
			t.Fatalf("after run %d: %+v, %v", run, report, err)
		}
	}
}
