package scripttest

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/internal/rig"
)

// A scene is a script for a model with one topic, one window, HTTP/2 and a page of the relay's origin.
type scene struct {
	name     string
	settings rig.Settings
	options  map[string]any
	play     func(*model)
}

func playScenes(t *testing.T, scenes []scene) {
	t.Parallel()
	process := startTabProcess(t)
	for seed, s := range scenes {
		t.Run(s.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newEmptyModel(t, seed)
				m.settings, m.hasOneWindow = s.settings, true
				m.startRelay()
				m.startProxyAndBrowser(process, seed)
				m.browser.origin, m.browser.multiplexes = m.ownOrigin(), true
				m.app = app{topics: allTopics[:1], options: map[string]any{"relay": m.ownOrigin(), "from": "state"}}
				maps.Copy(m.app.options, s.options)
				m.publish(8)
				s.play(m)
			})
		})
	}
}

// openCurrentTab returns a new tab once it shows the truth.
func (m *model) openCurrentTab() *tab {
	tab := m.open(nil, maps.Clone(m.app.options))
	m.awaitCurrent(tab, 3*time.Second)
	return tab
}

func (m *model) awaitCurrent(tab *tab, within time.Duration) {
	m.t.Helper()
	for deadline := time.Now().Add(within); ; m.browser.run(100 * time.Millisecond) {
		shown := tab.screens[0]
		if !shown.isMarked() && maps.Equal(shown.Values, m.truth.values[allTopics[0]]) {
			return
		}
		if time.Now().After(deadline) {
			m.t.Fatalf("%s is not current after %v", tab.name, within)
		}
	}
}

// wantRequests checks how many requests of a kind, fetch or socket, have had a text in their URL.
func (m *model) wantRequests(want int, kind, text string) {
	m.t.Helper()
	others := func(r output) bool { return r.Kind != kind || !strings.Contains(r.URL, text) }
	if got := len(slices.DeleteFunc(slices.Clone(m.requests), others)); got != want {
		m.t.Fatalf("%d requests by %s have %q in their URL, want %d", got, kind, text, want)
	}
}

// afterSilence returns a script in which the connection of a page dies, and new connections work.
func afterSilence(origin string, wantsSocket bool) func(*model) {
	return func(m *model) {
		if origin != "" {
			m.browser.origin = origin
		}
		tab := m.openCurrentTab()
		m.killSilently(0)
		m.publish(8)
		if wantsSocket {
			m.awaitCurrent(tab, 14*time.Second)
			m.wantRequests(2, "fetch", "") // the dead stream, and a HEAD that tests its connection
			m.forgetMarks()
			m.browser.run(4 * time.Minute) // two returns to SSE may still get the dead connection
			m.checkUnmarked()
			m.wantRequests(1, "socket", "")
			for _, r := range m.requests {
				if r.Kind == "socket" && !m.browser.connections[r.Number].isAborted {
					m.t.Fatal("the tab has not returned to SSE")
				}
			}
		} else {
			m.awaitCurrent(tab, 2*time.Minute)
			m.wantRequests(0, "socket", "")
		}
	}
}

func TestSilence(t *testing.T) {
	playScenes(t, []scene{
		{name: "own origin", play: afterSilence("", true)},
		{name: "an origin whose cookies never count", play: afterSilence(anyOrigin, true)},
		{name: "a named origin with cookies", options: map[string]any{"withCredentials": true}, play: afterSilence(rig.Site, true)},
		{name: "a named origin without cookies", play: afterSilence(rig.Site, false)},
		{name: "own origin, behind a proxy that drops Host", play: func(m *model) {
			m.browser.host = "upstream"
			tab := m.openCurrentTab()
			m.killSilently(0)
			m.publish(8)
			m.browser.run(time.Minute)
			if tab.status != "waiting" {
				m.t.Fatalf("the tab is %s, want waiting: the relay ignores the cookies of its WebSocket", tab.status)
			}
			m.awaitCurrent(tab, 2*time.Minute)
		}},
		{name: "transport sse", options: map[string]any{"transport": "sse"}, play: afterSilence("", false)},
		{name: "segments", options: map[string]any{"segment": "1s"}, play: afterSilence("", false)},
		{name: "noticed by a check", play: func(m *model) {
			tab := m.openCurrentTab()
			m.killSilently(0)
			m.publish(8)
			m.show(tab)
			m.awaitCurrent(tab, 14*time.Second)
		}},
		{name: "a stalled relay", options: map[string]any{"transport": "sse"}, play: func(m *model) {
			tab := m.openCurrentTab()
			m.hangRelay()
			m.awaitCurrent(tab, time.Second)
			m.browser.run(10 * time.Second)
			m.wantRequests(0, "fetch", "segment=")
		}},
		{name: "a buffering proxy", play: func(m *model) {
			m.browser.buffers = true
			m.awaitCurrent(m.open(nil, m.app.options), 10*time.Second)
			m.wantRequests(0, "socket", "")
		}},
		{name: "a busy main thread", play: func(m *model) {
			tab := m.openCurrentTab()
			m.stop(tab, "stop")
			m.publishFor(12, 1)
			m.browser.send(input{Kind: "continue", Tab: tab.name})
			m.browser.run(5 * time.Second)
			m.wantRequests(1, "fetch", "")
			m.wantRequests(0, "socket", "")
		}},
		{name: "a gateway's comments", play: func(m *model) {
			tab := m.openCurrentTab()
			comment := func() {
				m.browser.send(input{Kind: "data", Number: m.requests[0].Number, Bytes: []byte(":keepalive\n\n:continue\n\n")})
				m.browser.run(time.Second)
			}
			m.forgetMarks()
			for range 10 {
				comment()
			}
			m.checkUnmarked()
			m.killSilently(0)
			m.publish(8)
			for range 13 {
				comment()
			}
			m.awaitCurrent(tab, time.Second)
		}},
	})
}

func TestPlannedMoves(t *testing.T) {
	play := func(m *model) {
		m.startMirror()
		m.proxy.ForwardTo(m.front())
		m.openCurrentTab()
		shown := m.openCurrentTab()
		m.browser.run(time.Second)
		m.forgetMarks()
		m.requests = nil
		for range 3 {
			m.replaceMirror()
			m.publishFor(7, 1)
		}
		m.awaitCurrent(shown, 0)
		m.checkUnmarked()
		if len(m.requests) != 3 {
			m.t.Fatalf("three moves took %d requests", len(m.requests))
		}
	}
	playScenes(t, []scene{
		{name: "sse", play: play},
		{name: "websocket", options: map[string]any{"transport": "websocket"}, play: play},
	})
}

// returnOnASlowLink has the tabs miss a thousand events, whose replay then takes about 20 s.
func (m *model) returnOnASlowLink() {
	m.proxy.Refuse(rig.Reset)
	m.proxy.Cut()
	m.publish(1000)
	m.browser.rate.Store(6000)
	m.proxy.Refuse(rig.Accept)
}

func TestCatchUp(t *testing.T) {
	const backoff = 5 * time.Second
	withoutListener := func(m *model) {
		tab := m.openCurrentTab()
		m.returnOnASlowLink()
		m.awaitCurrent(tab, backoff)
	}
	playScenes(t, []scene{
		{name: "sse", play: withoutListener},
		{name: "websocket", options: map[string]any{"transport": "websocket"}, play: withoutListener},
		{name: "without pulses", settings: rig.Settings{Pulse: -1}, play: withoutListener},
		{name: "a listener in a hidden tab", play: func(m *model) {
			listening := m.openCurrentTab()
			m.browser.send(input{Kind: "listen", Tab: listening.name})
			shown := m.openCurrentTab()
			m.returnOnASlowLink()
			m.awaitCurrent(shown, 2*time.Minute)
			m.wantRequests(0, "fetch", "catch_up")
			if len(listening.events) != 1000 {
				m.t.Fatalf("the listener has got %d events, want 1000", len(listening.events))
			}
		}},
		{name: "a listener in a suspended tab, of which the leader has never heard", play: func(m *model) {
			listening := m.openCurrentTab()
			m.browser.send(input{Kind: "listen", Tab: listening.name})
			m.hide(listening)
			m.stop(listening, "stop")
			shown := m.openCurrentTab()
			m.returnOnASlowLink()
			m.awaitCurrent(shown, backoff)
			m.browser.send(input{Kind: "continue", Tab: listening.name})
			m.browser.run(time.Second)
			m.awaitCurrent(listening, 2*time.Minute)
			if len(listening.events) != 1000 {
				m.t.Fatalf("the listener has got %d events, want 1000", len(listening.events))
			}
		}},
	})
}

func TestHiddenTabs(t *testing.T) {
	// A tab has a second, and then its request has a round trip or two.
	within := func(m *model) time.Duration { return time.Second + 4*m.latency }
	playScenes(t, []scene{
		{name: "a new tab beside a suspended one", play: func(m *model) {
			old := m.openCurrentTab()
			m.hide(old)
			m.stop(old, "stop")
			m.awaitCurrent(m.open(nil, m.app.options), within(m))
		}},
		{name: "a hidden tab is suspended later", play: func(m *model) {
			old, shown := m.openCurrentTab(), m.openCurrentTab()
			m.browser.run(time.Second)
			m.forgetMarks()
			m.stop(old, "stop")
			m.publish(8)
			m.awaitCurrent(shown, 2*m.latency)
			m.checkUnmarked()
		}},
		{name: "the lock passes to a suspended tab", play: func(m *model) {
			m.hasOneWindow = false
			first, second, third := m.openCurrentTab(), m.openCurrentTab(), m.openCurrentTab()
			m.hide(second)
			m.stop(second, "stop")
			m.close(first, "destroy")
			m.publish(8)
			m.awaitCurrent(third, within(m))
		}},
		{name: "the browser does not answer a query of its locks", play: func(m *model) {
			m.browser.send(input{Kind: "hangLocks"})
			m.awaitCurrent(m.open(nil, m.app.options), within(m))
		}},
		{name: "the browser grants no lock", options: map[string]any{"token": "unused"}, play: func(m *model) {
			m.browser.send(input{Kind: "hangLocks"})
			m.awaitCurrent(m.open(nil, m.app.options), within(m))
		}},
		{name: "each switch costs one request, and leaves one stream", play: func(m *model) {
			tabs := []*tab{m.openCurrentTab(), m.openCurrentTab()}
			m.browser.run(time.Second)
			m.forgetMarks()
			m.requests = nil
			for i := range 6 {
				m.show(tabs[i%2])
				m.publishFor(2, 2)
			}
			m.checkUnmarked()
			m.wantRequests(6, "fetch", "")
			open := slices.DeleteFunc(m.proxy.Connections(), func(c rig.Connection) bool { return !c.Ended.IsZero() })
			if len(open) != 1 {
				m.t.Fatalf("two tabs have %d streams, want 1", len(open))
			}
		}},
	})
}
