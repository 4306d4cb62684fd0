package story

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/cmd/freshet/child"
	"freshet/origin"
)

const (
	examplesSource = "../../../docs/examples"
	examplesSecret = "a-secret-of-at-least-32-characters"
)

// The applications of docs/examples, built with the packed npm package, in a browser.
func TestExamples(t *testing.T) {
	t.Parallel()
	dir := buildExamples(t)
	bundle := exec.CommandContext(t.Context(), "bash", "-euc", `
		cp testdata/examples/{hook,logins}.jsx "$0"
		cd "$0"
		node_modules/.bin/esbuild hook.jsx logins.jsx --bundle --jsx=automatic --outdir=dist`, dir)
	if out, err := bundle.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	tests := map[string]func(*testing.T, string){
		"scores": testScores, "chat": testChat, "tiers": testTiers, "hook": testHook, "logins": testHookLogins,
		"readme": testReadme, "frameworks": testFrameworks, "jest": testJest, "bundle": testBundleKeepsItsURL,
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, dir)
		})
	}
}

// serveExample runs an application's server until the test ends, or kill is called.
func serveExample(t *testing.T, dir, name string, environ ...string) (url string, kill func()) {
	t.Helper()
	free, err := child.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := strings.Cut(free[0], ":")
	said := child.NewTranscript()
	cmd := exec.Command("node", "dist/"+name+"/server.js")
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, said, said
	cmd.Env = append(append(os.Environ(), "PORT="+port), environ...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = func() { _, _ = cmd.Process.Kill(), cmd.Wait() } // it may have ended
	t.Cleanup(kill)
	if err := said.Await("Open http", time.Minute); err != nil {
		t.Fatal(err)
	}
	return "http://" + free[0], kill
}

// request fails the test unless the response is a success.
func request(t *testing.T, method, url, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if res.Body.Close(); res.StatusCode >= 300 {
		t.Fatalf("%s %s: %s", method, url, res.Status)
	}
}

// shows waits until the elements of a selector have these texts.
func (tab *siteTab) shows(selector string, texts ...string) {
	tab.t.Helper()
	tab.await("the page shows it", fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent).join("|") == %q`, selector, strings.Join(texts, "|")))
}

func testScores(t *testing.T, dir string) {
	start := func() *program {
		return startRelay(t, "-config", examplesSource+"/scores/relay.yaml", "-plain", "127.0.0.1:0")
	}
	relay := start()
	score := func(key, score, more string) {
		t.Helper()
		request(t, "POST", relay.URL("plain")+"/events/scores/today?key=matches/"+key+more, fmt.Sprintf(`{"home":%q,"score":%q,"away":"</script>"}`, key, score))
	}
	network := newProxy(t, relay.URL("plain"))
	site, _ := serveExample(t, dir, "scores", "FRESHET_URL="+network.URL(), "TOKEN_SECONDS=4")
	open := startBrowser(t)
	score("eng/1", "0:0", "")
	score("eng/2", "0:0", "")
	score("esp/1", "0:0", "")

	// The page is rendered, but its script runs only after a match was removed.
	tab := &siteTab{t, open(site + "/missing")}
	tab.run(`fetch("/").then((response) => response.text()).then((html) => {
		document.documentElement.innerHTML = html;
		window.errors = [];
		console.error = window.reportError = (...values) => errors.push(values.join(" "));
		window.requests = [];
		const plain = fetch;
		window.fetch = (url, options) => plain(url, options).then((response) => (url != "/token" && requests.push(response.status), response));
		window.shown = [];
		new MutationObserver(() => shown.push([...document.querySelectorAll("li")].map((e) => e.textContent.slice(0, 5)).join()))
			.observe(document.querySelector("ul"), { childList: true });
	})`)
	tab.shows("li", "eng/1 0:0 </script>", "eng/2 0:0 </script>", "esp/1 0:0 </script>")
	score("eng/2", "0:0", "&remove=true")
	tab.run(`import("/page.js")`)
	tab.shows("li", "eng/1 0:0 </script>", "esp/1 0:0 </script>")
	tab.shows("[role=status]", "live")
	if got := tab.evaluate("String(requests[0])"); got != "200" {
		t.Errorf("the first response was %s", got)
	}

	tab.run(`document.querySelectorAll("button")[1].click()`)
	tab.shows("li", "eng/1 0:0 </script>")
	tab.run(`document.querySelectorAll("button")[0].click()`)
	tab.shows("li", "eng/1 0:0 </script>", "esp/1 0:0 </script>")
	if diff := cmp.Diff([]string{"eng/1,esp/1", "eng/1", "eng/1,esp/1"}, tab.strings("shown")); diff != "" {
		t.Errorf("the rows flashed (-want +got):\n%s", diff)
	}

	// The token expires.
	tab.run("requests.length = 0")
	tab.await("it has reconnected", "requests.length > 0")
	score("eng/1", "1:0", "")
	tab.shows("li", "eng/1 1:0 </script>", "esp/1 0:0 </script>")

	network.Shut()
	tab.await("the scores are dimmed", `getComputedStyle(document.querySelector("ul")).opacity < 1`)
	tab.await("the page warns", `document.body.innerText.includes("out of date")`)
	if delay := tab.evaluate(`getComputedStyle(document.querySelector(".warning")).animationDelay`); delay != "3s" {
		t.Errorf("the warning follows the mark after %s, want 3s", delay)
	}
	score("esp/1", "0:1", "")
	network.ForwardTo(relay.URL("plain"))
	tab.shows("li", "eng/1 1:0 </script>", "esp/1 0:1 </script>")

	// A killed relay is replaced by one with other matches.
	_ = relay.Kill()
	relay = start()
	score("esp/2", "2:2", "")
	network.ForwardTo(relay.URL("plain"))
	tab.shows("li", "esp/2 2:2 </script>")
	if errors := tab.strings("errors"); len(errors) > 0 {
		t.Errorf("React reported %q", errors)
	}

	reloaded := &siteTab{t, open(site)}
	reloaded.shows("[role=status]", "live")
	score("esp/2", "3:2", "")
	reloaded.shows("li", "esp/2 3:2 </script>")
	score("esp/2", "3:2", "&remove=true")
	reloaded.shows("ul:not(.marked)", "No matches right now.")
}

func testHook(t *testing.T, dir string) {
	script, err := os.ReadFile(filepath.Join(dir, "dist/hook.js"))
	if err != nil {
		t.Fatal(err)
	}
	s := newSite(t, startRelay(t, "-plain", "127.0.0.1:0").URL("plain"))
	tab := s.open("unused")
	tab.run("following.close();" + string(script))
	tab.await("its checks are done", "window.result !== undefined")
	if got := tab.evaluate("result"); got != "fine" {
		t.Error(got)
	}
	s.awaitStreams(0)
}

func testChat(t *testing.T, dir string) {
	relay := startRelay(t, "-config", examplesSource+"/chat/relay.yaml", "-plain", "127.0.0.1:0").URL("plain")
	streams := []string{"resumable-stream/*"}
	token, err := origin.Token{Read: streams, Publish: streams, Expires: time.Now().Add(time.Hour)}.Sign(examplesSecret)
	if err != nil {
		t.Fatal(err)
	}
	serve := func(environ ...string) (string, func()) {
		return serveExample(t, dir, "chat", append([]string{"FRESHET_URL=" + relay, "FRESHET_TOKEN=" + token}, environ...)...)
	}
	site, _ := serve()
	network := newProxy(t, site)
	open := startBrowser(t)
	var tab *siteTab
	load := func(chat string) {
		if tab != nil {
			tab.close()
		}
		tab = &siteTab{t, open(network.URL() + "/?chat=" + chat)}
		tab.shows("form button", "Send")
	}
	ask := func(count int) (answer string) {
		tab.run(fmt.Sprintf(`document.forms[0].text.value = "Count to %d"; document.forms[0].requestSubmit()`, count))
		for n := range count {
			answer += fmt.Sprint(n+1, " ")
		}
		return answer
	}
	begun := func() {
		t.Helper()
		tab.await("the answer has begun", `document.querySelector(".user + .assistant:last-of-type")?.textContent.startsWith("1 2")`)
	}
	complete := func(answers ...string) {
		t.Helper()
		tab.shows("[data-status=ready] .assistant", answers...)
	}

	// A reload and a cut within one answer, and a reload after it.
	load("first")
	first := ask(60)
	begun()
	load("first")
	begun()
	network.Cut()
	complete(first)
	load("first")
	complete(first)

	// A cut early in an answer that has more tokens than a topic has events by default.
	long := ask(4500)
	begun()
	network.Cut()
	complete(first, long)

	// The producer is killed, and the page finds another server.
	doomed, kill := serve("PRODUCER_TIMEOUT=1000")
	next, _ := serve("PRODUCER_TIMEOUT=1000")
	network.ForwardTo(doomed)
	network.Cut()
	load("second")
	ask(1000)
	begun()
	network.ForwardTo(next)
	kill()
	tab.shows("[role=alert]", "This answer was interrupted.")

	// A relay without the answer is what remains when it has expired.
	expired, _ := serve("FRESHET_URL=" + startRelay(t, "-plain", "127.0.0.1:0").URL("plain"))
	network.ForwardTo(expired)
	network.Cut()
	load("second")
	tab.shows("[role=alert]", "This answer has expired.")
	tab.run(`document.querySelector("[role=alert] + button").click()`)
	begun()

	refused, _ := serve("FRESHET_TOKEN=wrong")
	network.ForwardTo(refused)
	network.Cut()
	load("third")
	ask(1)
	tab.shows("[role=alert]", "The answer is not available.")
}

// What the guides quote, after a link to a file of the examples, is in that file.
func TestGuidesQuoteTheExamples(t *testing.T) {
	quotation := regexp.MustCompile("(?s)\\(\\.\\./examples/([\\w/.-]+)\\)[^\n]*:\n\n```\\w*\n(.*?)```")
	for guide, least := range map[string]int{"cdn.md": 3, "database.md": 3, "llm-responses.md": 3, "match-page.md": 5, "react.md": 3, "tiers.md": 1} {
		quotations := quotation.FindAllStringSubmatch(readDoc(t, "guides/"+guide), -1)
		if len(quotations) < least {
			t.Errorf("%s has %d quotations", guide, len(quotations))
		}
		for _, m := range quotations {
			source, err := os.ReadFile(filepath.Join(examplesSource, m[1]))
			if words := func(s string) string { return strings.Join(strings.Fields(s), " ") }; !strings.Contains(words(string(source)), words(m[2])) {
				t.Errorf("%s: %s lacks this (%v):\n%s", guide, m[1], err, m[2])
			}
		}
	}
}
