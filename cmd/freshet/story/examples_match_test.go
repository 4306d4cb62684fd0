package story

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
)

const (
	noMatches  = "There are no matches today."
	noCoverage = "There is no coverage of this match."
)

// commentaryOf returns the text of the entries from newest down to oldest.
func commentaryOf(newest, oldest int) string {
	var texts []string
	for number := newest; number >= oldest; number-- {
		texts = append(texts, fmt.Sprint("#", number))
	}
	if oldest > 1 {
		texts = append(texts, "Load older")
	}
	return strings.Join(texts, " ")
}

// The site of "A match page" is right from the fixture until the match has expired.
func TestMatchPageLife(t *testing.T) {
	t.Parallel()
	s := newMatchSite(t)
	const loadOlder = `document.querySelector("button").click()`
	const fixture = " Derby v Stoke Not started"
	fan := s.visit("the open page", s.url)
	want := matchScreen{list: noMatches, score: noCoverage}
	setScore := func(score string) {
		want.score = score
		want.list = score + fixture
	}
	check := func(stage string) {
		t.Helper()
		fan.sees(stage, want)
		s.newPagesShow(stage, want)
	}
	check("before the fixtures")

	s.publish(`setSummary("eng/2", derby); setSummary("eng/1", leeds); open = ["eng/1", "eng/2"]`)
	time.Sleep(matchTimeout) // only liveness events keep it from being dimmed
	setScore("Leeds v <b>Hull Not started")
	want.commentary, want.chart = "No commentary so far.", "No chart so far."
	check("a fixture")

	s.publish(`comment(1, 1)`)
	fan.match.shows(".text", "#1")
	s.publish(`deleteEntry("eng/1", 1)`)
	fan.sees("the only entry is deleted", want)

	s.publish(`comment(1, 4); setChances("eng/1", { minute: 0, home: 40, away: 30 })`)
	want.commentary, want.chart = commentaryOf(4, 1), "Home 40% Away 30% 1 bars"
	// If a stall has made the page stale, it rightly keeps quiet about a goal.
	for minute := 1; minute <= 5 && fan.match.evaluate("String(goals)") == "0"; minute++ {
		s.publish(fmt.Sprintf(`setSummary("eng/1", { ...leeds, status: "live", score: [1, 0], minute: %d }, "goal")`, minute))
		setScore(fmt.Sprintf("Leeds 1–0 <b>Hull %d′", minute))
		fan.sees("a goal", want)
	}
	check("a goal")
	fan.hasCheered("a goal", 1)
	fan.match.await("a screen reader gets the goal and the warnings", `
		document.querySelector("[role=status] > .goal").textContent == "Goal! Leeds 1, <b>Hull 0" &&
		[...document.querySelectorAll(".warning")].every((e) => e.matches("[role=status] > *"))`)

	s.publish(`correctEntry("eng/1", { number: 1, minute: 1, text: "<i>first" }); deleteEntry("eng/1", 3)`)
	want.commentary = "#4 #2 <i>first Corrected"
	check("a correction")
	s.awaitGone("commentary/eng/1?from=oldest", "#3")

	s.publish(`isAlive = false`)
	fan.sees("a dead backend", want.dimmed())
	s.newPagesShow("a dead backend", want.dimmed())
	s.publish(`restoreMatches([{ id: "eng/2", summary: derby, entries: [] }, {
		id: "eng/1", summary: { ...leeds, status: "half-time", score: [1, 0] }, chances: { minute: 44, home: 60, away: 20 },
		entries: [{ number: 1, text: "one" }, { number: 4, text: "#4" }] }]); isAlive = true`)
	setScore("Leeds 1–0 <b>Hull Half-time")
	want.chart = "Home 60% Away 20% 2 bars"
	const edited = "#4 one"
	want.commentary = edited
	fan.sees("the backend is back", want)

	// The chances are more events than a log holds. The open page keeps the entries that it has.
	for half := range 2 {
		s.publish(fmt.Sprintf(`for (let second = 0; second < 2700; second++)
			setChances("eng/1", { minute: %d + second / 60, home: 70, away: 10 })`, 45*half))
		want.chart = fmt.Sprintf("Home 70%% Away 10%% %d bars", 45*(half+1))
		fan.sees("a long chart", want)
	}
	s.publish(`comment(5, 35); setSummary("eng/1", { ...leeds, status: "finished", score: [1, 0] })`)
	setScore("Leeds 1–0 <b>Hull Full time")
	want.commentary = commentaryOf(35, 21)
	whole := func() matchScreen {
		screen := want
		screen.commentary = strings.Replace(commentaryOf(35, 1), commentaryOf(4, 1), edited, 1)
		return screen
	}
	checkWithOlder := func(stage string) {
		t.Helper()
		fan.sees(stage, whole())
		s.newPagesShow(stage, want)
		reader := s.visit("a reader of older entries", s.lateURL)
		defer reader.leave()
		reader.sees(stage, want)
		reader.match.run(loadOlder)
		reader.sees(stage, matchScreen{want.list, want.score, commentaryOf(35, 11), want.chart})
		reader.match.run(loadOlder)
		reader.sees(stage, whole())
	}
	checkWithOlder("full time")

	s.stopRelay()
	fan.sees("no relay", whole().dimmed())
	s.startRelay("7d")
	s.publish(`setSummary("eng/1", { ...leeds, status: "finished", score: [3, 0] })`)
	setScore("Leeds 3–0 <b>Hull Full time")
	checkWithOlder("a corrected result after a restart")

	s.publish(`open = []; closeMatch("eng/1"); closeMatch("eng/2")`)
	want.list = noMatches
	fan.sees("the night", whole())
	s.publish(`isAlive = false`)
	fan.list.await("an empty list is dimmed too", `read("list").endsWith("(dimmed)")`)

	s.publish(`isAlive = true; setSummary("eng/3", { ...derby, away: "Luton" }); open = ["eng/3"]`)
	s.awaitGone("chances/eng/1?from=state", "minute") // the default of topics.ended has passed
	want.list = "Derby v Luton Not started"
	checkWithOlder("the next day")
	fan.hasCheered("the next day", 1)

	request(t, "DELETE", "http://"+s.plain+"/events/commentary/eng/1?forget=true", "")
	s.reloader.match.reload()
	s.reloader.match.await("an erased commentary has no warning", `read("commentary") == "" &&
		getComputedStyle(commentary, "::after").content.includes("Not available") && commentary.innerText == "Commentary"`)

	s.stopRelay()
	s.startRelay("1s")
	s.awaitGone("matches/eng/1?from=state", "Leeds")
	fan.sees("the next week", whole())
	s.newPagesShow("the next week", matchScreen{list: want.list, score: noCoverage})
}

// The guide's one command starts the site, and leaves nothing behind when its terminal closes.
// Without TLS, its pages use WebSockets.
func TestMatchPageStarts(t *testing.T) {
	t.Parallel()
	open := startBrowser(t)
	blocks := commandBlock.FindAllStringSubmatch(readDoc(t, "guides/match-page.md"), -1)
	if len(blocks) != 1 {
		t.Fatalf("the guide has %d blocks of commands, and this test runs one", len(blocks))
	}
	relay, site, environ := exampleEnvironment(t)
	temporary := t.TempDir()
	said := child.NewTranscript()
	cmd := exec.CommandContext(t.Context(), "bash", "-c", "exec "+blocks[0][1])
	cmd.Dir, cmd.Stdout, cmd.Stderr = "../../..", said, said
	cmd.Env = append(environ, "TMPDIR="+temporary)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGHUP) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // after a failure, the end of the test's context stops it
	if err := said.Await("Open http", time.Minute); err != nil {
		t.Fatal(err)
	}

	list := &siteTab{t, open("http://" + site)}
	list.shows(".home", "Bristol", "Leeds", "Norwich", "Preston")
	match := &siteTab{t, open(list.evaluate(`document.querySelector("#list a").href`))}
	match.shows(".goals, .status, #chart .away, li:first-child .text", "1–2", "Full time", "Away 100%", "Full time.")

	if err := cmd.Cancel(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil || strings.Contains(said.String(), "relay.yaml:") {
		t.Errorf("it should end well, and not warn of its configuration: %v\n%s", err, said)
	}
	if conn, err := net.Dial("tcp", relay); err == nil {
		conn.Close()
		t.Error("the relay is still running")
	}
	if left, _ := filepath.Glob(filepath.Join(temporary, "match-page-*")); len(left) > 0 {
		t.Errorf("the history is left in %s", left)
	}
}
