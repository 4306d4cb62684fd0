package story

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// runWithFrameworks runs a script in a project that has the packed npm package, the frameworks, and the
// code blocks of their guide as guide.vue, guide.svelte and guide.json. It returns the script's output.
func runWithFrameworks(t *testing.T, examples, script string, environ ...string) string {
	t.Helper()
	modules, err := filepath.Abs("../testdata/clients/node_modules")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(modules); err != nil {
		t.Skip("the frameworks are not here: make tools installs them")
	}
	project := filepath.Join(examples, filepath.Base(t.Name()))
	if err := os.CopyFS(project, os.DirFS("testdata/frameworks")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(modules, filepath.Join(project, "node_modules")); err != nil {
		t.Fatal(err)
	}
	for _, language := range []string{"vue", "svelte", "json"} {
		_, rest, _ := strings.Cut(readDoc(t, "guides/frameworks.md"), "```"+language+"\n")
		code, _, _ := strings.Cut(rest, "```")
		if err := os.WriteFile(filepath.Join(project, "guide."+language), []byte(code), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var complaints strings.Builder
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", script)
	cmd.Dir, cmd.Stderr = project, &complaints
	cmd.Env = append(os.Environ(), environ...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, &complaints)
	}
	return string(out)
}

// The guide's components, a follower in Alpine's state, and one as the store of a late Svelte component.
func testFrameworks(t *testing.T, dir string) {
	script := runWithFrameworks(t, dir, "node build.mjs")
	s := newSite(t, startRelay(t, "-plain", "127.0.0.1:0").URL("plain"))
	request(t, "POST", s.relay+"/events/scores?key=first", "1:0")
	request(t, "POST", s.relay+"/events/scores?key=second", "2:2")
	tab := s.open("unused")
	allShow := func(selector, text string) {
		t.Helper()
		tab.shows(selector, text, text, text)
	}
	tab.run("following.close(); " + script)
	allShow("p:not(.marked)", "first 1:0")

	tab.run(`showMatch("second")`)
	allShow("p:not(.marked)", "second 2:2")
	tab.run("mountStore()")
	tab.shows("output", "2:2")
	request(t, "POST", s.relay+"/events/scores?key=second", "3:2")
	allShow("p:not(.marked)", "second 3:2")

	s.down.Store(true)
	s.proxy.CloseClientConnections()
	allShow("p.marked", "second 3:2")
	s.down.Store(false)
	allShow("p:not(.marked)", "second 3:2")

	request(t, "POST", s.relay+"/events/scores?key=second&remove=true", "")
	tab.shows("p:not(.marked, [x-data])", "second -", "second -")

	tab.run("unmountAll()")
	s.awaitStreams(0)
}

func testJest(t *testing.T, dir string) {
	relay := startRelay(t, "-plain", "127.0.0.1:0").URL("plain")
	runWithFrameworks(t, dir, "node_modules/.bin/jest --config guide.json --cacheDirectory cache", "FRESHET_URL="+relay)
}

// A bundle for browsers defaults to the relay that serves it, also if it requires the package.
func testBundleKeepsItsURL(t *testing.T, dir string) {
	bundle := runWithFrameworks(t, dir, `echo 'require("freshet").follow("t")' | ../node_modules/.bin/esbuild --bundle --format=esm`)
	if !strings.Contains(bundle, "import.meta.url") {
		t.Error("the bundle has the copy without import.meta.url")
	}
}
