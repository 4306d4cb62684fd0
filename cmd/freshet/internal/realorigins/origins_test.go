package realorigins

import (
	"fmt"
	"maps"
	"net"
	"regexp"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/internal/tools/faultproxy"
)

// An outcome is what a viewer gets of the events that have fallen into an outage.
type outcome int

const (
	exact      outcome = iota // all of them, and no gap
	gap                       // a gap, and a state that is right or marked
	unknowable                // no relay can see the loss, so "feed check" must report it
)

type outcomes struct{ reconnect, failover, longOutage, restart outcome }

var alwaysGap = outcomes{gap, gap, gap, gap}

// origins has the rows of the table in docs/reference/sse-origins.md.
var origins = []struct {
	name      string
	newServer func(*testing.T) *server
	want      outcomes
	loss      string // the subject under which "feed check" reports one; "" = it passes
	warning   string // the subject under which it only warns of one, since the origin replays
	history   int    // events; 0 = the constant
	settings  string // of its feed
}{
	{name: "Express", newServer: nodeServer("express.js", "express"), want: alwaysGap},
	{name: "sse-starlette", newServer: starletteServer, want: alwaysGap},
	{name: "NestJS", newServer: nodeServer("nest.js", "@nestjs/core"), want: alwaysGap, loss: "replay"},
	{name: "Hono", newServer: nodeServer("hono.js", "hono"), want: outcomes{unknowable, unknowable, unknowable, gap}, loss: "replay"},
	{name: "nchan", newServer: nchanServer, want: outcomes{exact, exact, unknowable, unknowable}, warning: "unknown id"},
	{name: "Mercure", newServer: mercureServer, want: outcomes{exact, exact, gap, exact}},
	{name: "r3labs", newServer: r3labsServer, want: outcomes{exact, exact, gap, gap}},
	{name: "go-sse", newServer: goSSEServer, want: outcomes{exact, exact, gap, gap}},
	{name: "manual", newServer: manualServer, want: outcomes{exact, exact, gap, gap}, history: 1000, settings: "snapshot: reset, updates: replace"},
}

func TestRealOrigins(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	for _, o := range origins {
		t.Run(o.name, func(t *testing.T) {
			t.Parallel()
			m := newMatchday(t, o.newServer(t), o.settings)
			m.play(o.want, max(o.history, history))
			m.wantCheck(o.loss, o.warning)
		})
		if o.want.longOutage != unknowable {
			continue
		}
		t.Run(o.name+" without resuming", func(t *testing.T) {
			t.Parallel()
			m := newMatchday(t, o.newServer(t), "resume: none")
			m.play(alwaysGap, history)
			m.wantCheck("", "")
		})
	}
}

// A matchday is an origin with scores, and a feed of them.
type matchday struct {
	t       *testing.T
	origin  *server
	gate    *faultproxy.Proxy
	feed    string
	replays bool // a reconnect loses no event

	puller, other *child.Process
	viewer        *viewer // at other

	events int
	scores map[string]string // the origin's newest event of each match
}

func newMatchday(t *testing.T, origin *server, settings string) *matchday {
	must(t, build())
	origin.run(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	gate := faultproxy.Start(t, origin.address, faultproxy.Config{Listener: listener, Dial: new(net.Dialer).DialContext})
	m := &matchday{t: t, origin: origin, gate: gate, scores: map[string]string{}}
	m.feed = fmt.Sprintf(`{url: "http://%s%s", topic: scores, event_key: "{match}", %s}`, m.gate.Address(), origin.path, settings)
	relays := startRelays(t, m.feed)
	m.puller, m.other = relays[0], relays[1]
	m.viewer = newViewer(t, m.other)
	m.awaitStream()
	return m
}

// leaveThePuller moves the viewer to the relay that does not pull the feed.
func (m *matchday) leaveThePuller() {
	await(m.t, "one relay pulls", func() bool { return pullsTheFeed(m.t, m.puller) != pullsTheFeed(m.t, m.other) })
	if pullsTheFeed(m.t, m.other) {
		m.puller, m.other = m.other, m.puller
		m.viewer = newViewer(m.t, m.other)
	}
}

func (m *matchday) score(match string) (data string) {
	m.events++
	data = fmt.Sprintf(`{"match":%q,"minute":%d}`, match, m.events)
	m.scores[match] = data
	m.origin.publish(m.t, data)
	return data
}

// awaitStream publishes until an event reaches the viewer. It waits ever longer, to spare a short history.
func (m *matchday) awaitStream() {
	for wait := 250 * time.Millisecond; wait < patience; wait *= 2 {
		data := m.score("clock")
		if within(wait, func() bool { return m.viewer.has(data) }) {
			return
		}
	}
	m.t.Fatal("no event reaches the viewer")
}

// settle updates each match, often enough for ids to count, and wants the right state without a mark.
func (m *matchday) settle() {
	m.t.Helper()
	await(m.t, "the state is right and unmarked", func() bool {
		for range 6 {
			m.score("a")
			m.score("b")
			m.score("clock")
		}
		hasNewest := func() bool { return m.viewer.has(m.scores["clock"]) }
		if m.replays {
			await(m.t, "the viewer has the newest event", hasNewest)
		} else if !within(10*time.Second, hasNewest) {
			return false // it fell into a reconnect, as when the feed moves to the relay that joined last
		}
		values, isPartial := m.viewer.state(m.t)
		return maps.Equal(values, m.scores) && !isPartial
	})
}

func (m *matchday) play(want outcomes, history int) {
	m.replays = want.reconnect == exact
	nothing := func() {}
	m.outage("reconnect", want.reconnect, nothing, nothing)
	m.leaveThePuller()
	m.outage("failover", want.failover, m.killPuller, nothing)
	m.outage("long outage", want.longOutage, nothing, func() {
		for range history + 1 {
			m.score("b")
		}
		if m.origin.outlast != nil {
			m.origin.outlast()
		}
	})
	m.outage("restart", want.restart, func() { m.origin.run(m.t) }, nothing)
	m.settle()
}

// killPuller causes a failover. A feed records its cursor every 100 ms, so a successor can resume after a connection's
// first id. With NestJS that hides a loss, as the manual says. An origin that replays must cope with it.
func (m *matchday) killPuller() {
	if !m.replays {
		time.Sleep(2 * time.Second)
	}
	must(m.t, m.puller.Kill())
}

// outage has a goal fall while the feed is disconnected. begin may be what disconnects it.
func (m *matchday) outage(name string, want outcome, begin, afterGoal func()) {
	m.settle()
	gaps := m.viewer.gapCount()
	m.gate.HoldNew(true)
	begin()
	m.gate.Disconnect()
	await(m.t, name+": the feed reconnects", m.gate.HasWaiting)
	goal := m.score("a")
	afterGoal()
	m.gate.HoldNew(false)
	m.awaitStream()

	switch want {
	case exact:
		m.settle()
		if got := m.viewer.gapCount() - gaps; got > 0 || !m.viewer.has(goal) {
			m.t.Errorf("%s: %d gaps, and the viewer has the goal: %v; want the goal without a gap", name, got, m.viewer.has(goal))
		}
	case gap:
		await(m.t, name+": the viewer has a gap", func() bool { return m.viewer.gapCount() > gaps })
		if values, isPartial := m.viewer.state(m.t); values["a"] != goal && !isPartial {
			m.t.Errorf("%s: the state has %s without a mark, and the origin has %s", name, values["a"], goal)
		}
	}
}

// wantCheck runs "freshet feed check" while the origin is busy.
func (m *matchday) wantCheck(loss, warning string) {
	_ = m.other.Kill() // Hono's ids count only with one client
	cmd := freshet(m.t, "feed", "check", "-for", "4s", writeFile(m.t, m.feed))
	report := make(chan []byte, 1)
	go func() {
		out, _ := cmd.CombinedOutput() // the exit status is judged below
		report <- out
	}()
	for len(report) == 0 {
		m.score("clock")
		time.Sleep(150 * time.Millisecond)
	}
	out, status := <-report, cmd.ProcessState.ExitCode()
	m.t.Logf("feed check:\n%s", out)
	reportsLoss := regexp.MustCompile(`(?m)^` + loss + ` +LOSS`).Match(out)
	switch {
	case loss == "" && status != 0:
		m.t.Errorf("feed check exited with %d, want 0", status)
	case loss != "" && (status != 1 || !reportsLoss):
		m.t.Errorf("feed check exited with %d, want 1 and a loss under %q", status, loss)
	case warning != "" && !regexp.MustCompile(`(?m)^`+warning+` +warning`).Match(out):
		m.t.Errorf("feed check has no warning under %q", warning)
	}
}
