package story

import (
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/cmd/freshet/child"
)

// matchTimeout stands for the example's event_timeout.
const matchTimeout = 3 * time.Second

// matchBackend evaluates each line of its input with the example's backend, and sends liveness events.
const matchBackend = `
	import { createInterface } from "node:readline";
	import * as backend from "./backend.js";
	Object.assign(globalThis, backend);
	const leeds = { home: "Leeds", away: "<b>Hull", kickoff: "2027-01-02T15:00:00Z", status: "fixture" };
	const derby = { home: "Derby", away: "Stoke", kickoff: "2027-01-02T17:00:00Z", status: "fixture" };
	const comment = (first, last) => {
		for (let number = first; number <= last; number++) addEntry("eng/1", { number, minute: 1, text: "#" + number });
	};
	let open = [], isAlive = true, lines = 0;
	setInterval(() => isAlive && sendLivenessEvent(open), 200);
	for await (const line of createInterface(process.stdin)) {
		eval(line);
		await publisher.flush();
		console.log("done " + ++lines + ".");
	}`

// matchProbe counts the goals that a page announces, and reads the visible text of its sections.
const matchProbe = `<script>
	var goals = 0;
	Element.prototype.animate = () => goals++;
	function read(id, page = document) {
		const section = page?.getElementById(id);
		if (!section) return "missing";
		const visible = (selector) => [...section.querySelectorAll(selector)].filter((e) => e.getClientRects().length);
		const parts = visible(".home, .goals, .away, .status, .text, small, button, .empty").map((e) => e.textContent);
		if (visible("#chart li").length) parts.push(visible("#chart li").length + " bars");
		if (visible(".values, .empty").some((e) => getComputedStyle(e).opacity < 1)) parts.push("(dimmed)");
		return parts.join(" ");
	}
</script>`

// A matchScreen is the text of each part of the site. The widget shows the score.
type matchScreen struct{ list, score, commentary, chart string }

func (s matchScreen) dimmed() matchScreen {
	const mark = " (dimmed)"
	return matchScreen{s.list + mark, s.score + mark, s.commentary + mark, s.chart + mark}
}

// A matchVisitor has the list and the match eng/1 open.
type matchVisitor struct {
	name        string
	list, match *siteTab
}

// sees waits until the visitor's pages show want.
func (v *matchVisitor) sees(stage string, want matchScreen) {
	t := v.match.t
	t.Helper()
	const readMatch = `[read("score"), read("score", frames[0].document), read("commentary"), read("chart")]`
	wanted := []string{want.list, want.score, want.score, want.commentary, want.chart}
	if strings.HasPrefix(want.score, noCoverage) {
		wanted[2] = "" // the page hides the widget
	}
	eventually(t, stage+": "+v.name, func() (string, bool) {
		got := append(v.list.strings(`[read("list")]`), v.match.strings(readMatch)...)
		diff := cmp.Diff(wanted, got)
		return "different (-want +got):\n" + diff, diff == ""
	})
}

func (v *matchVisitor) hasCheered(stage string, goals int) {
	v.match.t.Helper()
	if got := v.match.evaluate("String(goals)"); got != fmt.Sprint(goals) {
		v.match.t.Fatalf("%s: %s has announced %s goals, want %d", stage, v.name, got, goals)
	}
}

func (v *matchVisitor) leave() {
	v.list.close()
	v.match.close()
}

// A matchSite runs the example's configuration, backend and pages, with shorter times.
type matchSite struct {
	t             *testing.T
	dir           string
	plain, public string // the relay's addresses
	relay         *program
	token         string // of the backend; "" = none

	commands io.Writer // to the backend
	replies  *child.Transcript
	sent     int

	open func(url string) browserTab
	// Tabs of one web origin share their streams, so late visitors have their own server.
	url, lateURL string
	reloader     *matchVisitor
}

func newMatchSite(t *testing.T) *matchSite {
	s := &matchSite{t: t, open: startBrowser(t), dir: t.TempDir(), replies: child.NewTranscript()}
	free, err := child.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	s.plain, s.public = free[0], free[1]
	s.startRelay("7d")
	s.startBackend("http://" + s.plain)
	relay := "https://" + s.public
	s.url, s.lateURL = s.serve(relay), s.serve(relay)
	s.reloader = s.visit("a reloaded page", s.url)
	return s
}

// startRelay starts the relay, with ended in place of the rules' seven days. The default hour is a second.
// The commentary has the short age that the guide offers for deleted text.
func (s *matchSite) startRelay(ended string) {
	shorter := strings.NewReplacer("event_timeout: 30s", "event_timeout: "+matchTimeout.String(),
		"commentary/*,", "commentary/*, age: 1s,", "ended: 7d", "ended: "+ended, "dir: history", "dir: "+filepath.Join(s.dir, "history"))
	config := filepath.Join(s.dir, "relay.yaml")
	if err := os.WriteFile(config, []byte(shorter.Replace(readDoc(s.t, "examples/match-page/relay.yaml"))), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.relay = startRelay(s.t, "-config", config, "-plain", s.plain, "-public", s.public, "-set", "topics.ended=1s")
}

func (s *matchSite) stopRelay() {
	if err := s.relay.Stop(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *matchSite) startBackend(relays ...string) {
	cmd := exec.CommandContext(s.t.Context(), "node", "--input-type=module", "-e", matchBackend)
	cmd.Dir = examplesSource + "/match-page"
	cmd.Env = append(os.Environ(), "FRESHET_URL="+strings.Join(relays, ","), "FRESHET_TOKEN="+s.token)
	cmd.Stdout, cmd.Stderr = s.replies, s.replies
	var err error
	if s.commands, err = cmd.StdinPipe(); err != nil {
		s.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context kills it
}

// publish runs a script in the backend, and waits for its events to be committed.
func (s *matchSite) publish(script string) {
	s.t.Helper()
	fmt.Fprintln(s.commands, strings.ReplaceAll(script, "\n", " "))
	s.sent++
	if err := s.replies.Await(fmt.Sprintf(`done %d\.`, s.sent), time.Minute); err != nil {
		s.t.Fatalf("%s: %v", script, err)
	}
}

// serve serves the example's pages with matchProbe, and returns their URL. edits are pairs of old and new text.
func (s *matchSite) serve(relay string, edits ...string) string {
	edit := strings.NewReplacer(append(edits, "http://127.0.0.1:8080", relay, "</title>", "</title>"+matchProbe)...)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		file := filepath.Join(examplesSource, "match-page/public", path.Base(r.URL.Path))
		if r.URL.Path == "/freshet.js" {
			file = "../../../relay/script/freshet.js"
		}
		text, err := os.ReadFile(file)
		if err != nil {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", mime.TypeByExtension(path.Ext(file)))
		_, _ = edit.WriteString(w, string(text)) // the tab may have closed
	}))
	s.t.Cleanup(server.Close)
	return server.URL
}

func (s *matchSite) visit(name, url string) *matchVisitor {
	return &matchVisitor{name, &siteTab{s.t, s.open(url + "/index.html")}, &siteTab{s.t, s.open(url + "/match.html?match=eng/1")}}
}

// newPagesShow checks a reloaded page and a late visitor.
func (s *matchSite) newPagesShow(stage string, want matchScreen) {
	s.t.Helper()
	s.reloader.list.reload()
	s.reloader.match.reload()
	late := s.visit("a late visitor", s.lateURL)
	defer late.leave()
	for _, v := range []*matchVisitor{s.reloader, late} {
		v.sees(stage, want)
		v.hasCheered(stage, 0)
	}
}

// awaitGone waits until a JSON response of the relay lacks a text.
func (s *matchSite) awaitGone(query, text string) {
	s.t.Helper()
	eventually(s.t, query+" lacks "+text, func() (string, bool) {
		response, err := http.Get("http://" + s.plain + "/events/" + query + "&format=json")
		if err != nil {
			s.t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK {
			s.t.Fatalf("%s: %s (%v): %.500s", query, response.Status, err, body)
		}
		return fmt.Sprintf("%.500s", body), !strings.Contains(string(body), text)
	})
}
