package conform

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gobwas/ws"

	"freshet/cmd/freshet/internal/rig"
)

// appScenarios check what these clients promise beyond the rules.
var appScenarios = []scenario{
	{name: "apps/logout-while-paused", play: playLogoutWhilePaused},
	{name: "apps/keys-after-the-end", play: func(s *stage) {
		s.followKeys(rig.Settings{})
		s.end(quotes)
		s.hasStatus("end", ended)
		s.setKeys("c")
		s.showsMarked("a key that it added after the end", ended, screen{Values: values{"c": "3"}})
	}},
	{name: "apps/topic-named-twice", play: func(s *stage) {
		const other = "quotes/other"
		s.start(rig.Settings{})
		s.put(quotes, "a", "1")
		s.put(other, "b", "2")
		s.follow(command{Topics: []string{quotes, quotes, other}})
		s.shows("each topic's own values", values{"a": "1"}, values{"a": "1"}, values{"b": "2"})
		s.check("request each topic once", strings.Count(s.proxy.Connections()[0].URL, "topic=") == 2)
	}},
	{name: "apps/calls-while-paused", play: func(s *stage) {
		s.followKeys(rig.Settings{})
		s.do("pause")
		s.setKeys("c")
		s.do("refresh")
		s.staysAway("stay disconnected while it is paused")
		s.do("resume")
		s.shows("a key that it added while paused", values{"c": "3"})
	}},
	{name: "apps/prefix-of-a-character", play: func(s *stage) {
		s.start(rig.Settings{})
		s.put(quotes, "\u00e9", "1", "e\u0301", "2")
		s.follow(command{Keys: []string{"e*"}})
		s.shows("a key whose first byte matches", values{"e\u0301": "2"})
	}},
	{name: "apps/expiry-during-an-outage", play: playExpiryDuringOutage},
	{name: "apps/heartbeats-are-no-change", play: playHeartbeatsAreNoChange},
	{name: "apps/pulses-are-no-change", play: func(s *stage) {
		const pulses = 6
		await := s.followEdited(command{}, lasting(false))
		s.shows("the snapshot", firstQuote)
		reported := len(s.reports())
		await(pulses)
		s.check("notify no listener of a pulse that changes no mark", len(s.reports())-reported < pulses/2)
	}},
	{name: "apps/proof-after-a-pause", play: func(s *stage) {
		s.followEdited(command{}, lasting(false))
		s.shows("the snapshot", firstQuote)
		s.dropsProof(func() {
			s.do("pause")
			s.hasStatus("be waiting while it is paused", waiting)
			s.do("resume")
		})
	}},
	{name: "apps/large-snapshot", play: playLargeSnapshot},
	{name: "apps/change-of-network", play: func(s *stage) {
		s.followQuote(rig.Settings{}, command{})
		s.proxy.Stall(rig.Both)
		s.put(quotes, "AAPL", "2")
		s.do("resume")
		s.shows("the current value after resume has replaced a dead connection", values{"AAPL": "2"})
	}},
	{name: "apps/pause-in-a-handshake", play: func(s *stage) {
		s.start(rig.Settings{})
		s.proxy.Refuse(rig.Hang)
		s.follow(command{})
		s.await("connect", func() bool { return s.refusals() > 0 })
		s.do("pause")
		s.staysAway("close a connection whose handshake it has abandoned")
	}},
	{name: "apps/url-of-events", play: func(s *stage) {
		s.start(rig.Settings{})
		s.put(quotes, "AAPL", "1")
		s.follow(command{Relay: "http://" + s.proxy.Address + "/events"})
		s.shows("the snapshot from a URL that ends in /events", values{"AAPL": "1"})
	}},
	{name: "apps/relay-below-events", play: func(s *stage) {
		s.start(rig.Settings{})
		s.follow(command{Relay: "http://" + s.proxy.Address + "/events/"})
		s.await("take a URL that ends in a slash as a prefix", func() bool {
			all := s.proxy.Connections()
			return len(all) > 0 && strings.HasPrefix(all[0].URL, "/events/events?")
		})
	}},
	{name: "apps/slow-value", play: func(s *stage) {
		s.start(quickHeartbeats)
		s.awaitsSlowValue(shortSilence, func() { s.follow(command{Silence: shortSilence.Milliseconds()}) })
	}},
	{name: "apps/detail", play: playClosure(ws.StatusGoingAway)},
	{name: "apps/close-code-1013", play: playClosure(1013)},
}

func playClosure(code ws.StatusCode) func(*stage) {
	return func(s *stage) {
		const retry = 2500 * time.Millisecond
		s.followQuote(rig.Settings{}, command{})
		closed := s.onMessage("AAPL", func(frame *ws.Frame) {
			reason := fmt.Sprintf("retry=%d the relay is busy", retry.Milliseconds())
			*frame = ws.NewCloseFrame(ws.NewCloseFrameBody(code, reason))
		})
		began := time.Now()
		s.put(quotes, "AAPL", "2")
		closed("stay connected")
		s.shows("the current value after a close", values{"AAPL": "2"})
		s.check("wait as long as the close reason says", s.proxy.Connections()[1].Began.Sub(began) >= retry*9/10)
		s.check("give the reason as its detail, without the delay", slices.ContainsFunc(s.reports(), func(r report) bool {
			return r.Detail == "the relay is busy"
		}))
	}
}

// A phone has been offline for long, and its token has expired when the network returns.
func playExpiryDuringOutage(s *stage) {
	const leastLongBackoff = 15 * time.Second // after five failures
	_, c := s.startPrivate(rig.Settings{}, issue(-time.Minute))
	s.proxy.Refuse(http.StatusBadGateway)
	s.follow(c)
	s.await("connect", func() bool { return s.refusals() > 0 })
	s.await("connect at once when it is resumed", func() bool {
		s.do("resume")
		s.pass(observation / 4) // for the attempt to fail
		return s.refusals() > 7
	})
	s.proxy.Refuse(rig.Accept)
	s.do("resume")
	s.shows("the snapshot with a new token", bothQuotes)
	all := s.proxy.Connections()
	expired, renewed := all[len(all)-2], all[len(all)-1]
	s.check("replace an expired token without the outage's backoff", renewed.Began.Sub(expired.Began) < leastLongBackoff)
}

func playHeartbeatsAreNoChange(s *stage) {
	const heartbeats = 8
	s.followQuote(quickHeartbeats, command{})
	reported := len(s.reports())
	enough := s.received("freshet.heartbeat") + heartbeats
	s.await("stay connected", func() bool { return s.received("freshet.heartbeat") >= enough })
	// A report of the snapshot may still have been under way.
	s.check("notify no listener of a heartbeat", len(s.reports())-reported < heartbeats/2)
}

// The text is ASCII, because Foundation on Linux crashes if a read ends inside a character.
func playLargeSnapshot(s *stage) {
	s.start(rig.Settings{})
	want := values{"large": strings.Repeat(`{"a":"}"}`, 5000)}
	for i := range 500 {
		want[strconv.Itoa(i)] = strings.Repeat("}", i%50)
	}
	var items []rig.Item
	for key, data := range want {
		items = append(items, rig.Item{Topic: quotes, Key: key, Data: data})
	}
	s.publish(items...)
	s.follow(command{})
	s.shows("a snapshot that takes many reads", want)
	s.check("read it on one connection", len(s.proxy.Connections()) == 1)
}

func playLogoutWhilePaused(s *stage) {
	i, c := s.startPrivate(rig.Settings{})
	s.follow(c)
	s.shows("the snapshot", bothQuotes)
	s.do("pause")
	s.do("refresh")
	s.staysAway("not connect at a refresh while it is paused")
	s.showsMarked("its values while the user is logged in", waiting, screen{Values: bothQuotes, Stale: true})
	i.logOut()
	s.do("refresh")
	s.showsMarked("no value after a logout while it is paused", waiting, screen{Stale: true, Loading: true})
	s.staysAway("not connect at a logout while it is paused")
	i.setPlan(nil)
	s.do("resume")
	s.shows("the snapshot after the next login", bothQuotes)
}
