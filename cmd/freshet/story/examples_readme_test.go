package story

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/cmd/freshet/child"
)

// commandBlock matches a block of commands in a page of the manual.
var commandBlock = regexp.MustCompile("(?ms)^```(?:sh|console)\n(.*?)^```$")

// readDoc returns a file, given its path in docs.
func readDoc(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(examplesSource, "..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// exampleCommands returns the commands under a heading of the examples' README. It fails if the README
// has a block that no test runs.
func exampleCommands(t *testing.T, heading string) string {
	t.Helper()
	var headings []string
	commands := map[string]string{}
	for section := range strings.SplitSeq(readDoc(t, "examples/README.md"), "\n## ") {
		name, _, _ := strings.Cut(strings.TrimPrefix(section, "# "), "\n")
		for _, block := range commandBlock.FindAllStringSubmatch(section, -1) {
			headings = append(headings, name)
			commands[name] = block[1]
		}
	}
	tested := []string{"Examples", "Scores", "Tiers", "Matchday", "Chat", "Sparkline"}
	if diff := cmp.Diff(tested, headings); diff != "" {
		t.Fatalf("blocks of commands in the examples' README (-tested +there):\n%s", diff)
	}
	return commands[heading]
}

// buildExamples builds the examples as their README says, in a copy of the checkout, and returns their folder.
func buildExamples(t *testing.T) string {
	t.Helper()
	if testing.Short() {
		t.Skip("runs another program")
	}
	if _, err := os.Stat(filepath.Join(examplesSource, "node_modules")); err != nil {
		t.Skip("the examples' packages are not here: make tools installs them")
	}
	checkout := t.TempDir()
	const copyCheckout = `tar cf - --exclude=node_modules --exclude=docs/examples/{dist,chats} \
		Makefile go.mod cmd/freshet/node deploy/dist docs/examples origin relay/script | tar xf - -C "$0"; cd "$0"` + "\n"
	build := exec.CommandContext(t.Context(), "bash", "-euc", copyCheckout+exampleCommands(t, "Examples"), checkout)
	build.Dir = "../../.."
	// make tools has left the packages in npm's cache. An outer make must not pass on its variables.
	build.Env = append(os.Environ(), "npm_config_prefer_offline=true", "npm_config_audit=false", "MAKEFLAGS=")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return filepath.Join(checkout, "docs/examples")
}

// exampleEnvironment returns free addresses for an example's relay and site, and an environment that
// selects them and has freshet on the PATH.
func exampleEnvironment(t *testing.T) (relay, site string, environ []string) {
	t.Helper()
	free, err := child.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	relay, site = free[0], free[1]
	bin := t.TempDir()
	if err := os.Symlink(relayCommand(t).Path, filepath.Join(bin, "freshet")); err != nil {
		t.Fatal(err)
	}
	_, port, _ := strings.Cut(site, ":")
	environ = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "PORT="+port,
		"FRESHET_LISTEN_PLAIN="+relay, "FRESHET_LISTEN_ADMIN="+free[2], "FRESHET_URL=http://"+relay)
	return relay, site, environ
}

// runExample types the commands under a heading of the README, with free ports. It returns the
// addresses of the relay and the site.
func runExample(t *testing.T, dir, heading string) (relay, site string) {
	t.Helper()
	relay, site, environ := exampleEnvironment(t)

	for line := range strings.Lines(strings.ReplaceAll(exampleCommands(t, heading), "127.0.0.1:8080", relay)) {
		said := child.NewTranscript()
		cmd := exec.CommandContext(t.Context(), "bash", "-c", "exec env "+line)
		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, environ, said, said
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		var err error
		switch {
		case strings.Contains(line, "freshet run") || strings.Contains(line, "node dist/"):
			t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context kills it
			err = said.Await("freshet is ready|Open http", time.Minute)
		default:
			err = cmd.Wait()
		}
		isRejected := strings.HasPrefix(line, "curl") && !strings.Contains(said.String(), `"count":1`)
		if err != nil || isRejected {
			t.Fatalf("$ %s%v\n%s", line, err, said)
		}
	}
	return relay, site
}

// askAtOnce runs the chat's script again, and submits a question as soon as the form appears.
const askAtOnce = `
	document.body.innerHTML = '<div id="root"></div>';
	new MutationObserver((_, observer) => {
		observer.disconnect();
		document.forms[0].text.value = "Count to 2";
		document.forms[0].requestSubmit();
	}).observe(document.getElementById("root"), { childList: true });
	import("/page.js?again")`

// Each site starts as the README says, and shows what its commands publish.
func testReadme(t *testing.T, dir string) {
	for _, heading := range []string{"Scores", "Tiers", "Matchday", "Chat"} {
		t.Run(heading, func(t *testing.T) {
			_, site := runExample(t, dir, heading)
			if heading == "Chat" {
				site += "/?chat=readme" // testChat stores the default chat in the same folder
			}
			tab := &siteTab{t, startBrowser(t)("http://" + site)}
			switch heading {
			case "Tiers": // its relay is the guide's; see testTiers
				tab.shows("h1", "Delayed prices")
			case "Chat":
				tab.shows("form button", "Send")
				tab.run(askAtOnce)
				tab.shows("[data-status=ready] .assistant", "1 2 ")
			default:
				tab.shows("li", "Leeds 1:0 Hull")
			}
		})
	}
}

func TestSparklineExample(t *testing.T) {
	t.Parallel()
	open := startBrowser(t)
	relay, _ := runExample(t, examplesSource, "Sparkline")
	network := newProxy(t, "http://"+relay)
	page := filepath.Join(t.TempDir(), "index.html")
	html := strings.ReplaceAll(readDoc(t, "examples/sparkline/index.html"), "127.0.0.1:8080", network.Address())
	if err := os.WriteFile(page, []byte(html), 0o600); err != nil {
		t.Fatal(err)
	}
	tab := &siteTab{t, open("file://" + page)}
	tab.shows("pre", "AAPL 231.20 to 231.65")
	if got := tab.evaluate(`line.getAttribute("points")`); got != "0,38 180,2" {
		t.Errorf("the line is %q, and should rise from corner to corner", got)
	}
	tab.await("the chart names the times that it covers", `/:\d\d.* to .*:\d\d/.test(period.textContent)`)
	network.Shut()
	tab.await("the chart is gone", `caption.textContent.startsWith("No chart") && !line.getAttribute("points")`)
	tab.await("its times are gone", `period.textContent === ""`)
}
