package story

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/cmd/freshet/config"
	"freshet/origin/sse"
)

const (
	// homecoming is after how long a feed has reached a relay that is ready, and first in its order.
	homecoming = 2*time.Minute + 5*time.Second
	// recovery is how soon after a refusal pages must be current.
	recovery = 30 * time.Second
)

var threeRelays = []string{"r1", "r2", "r3"}

// newStageFromR1 starts three relays. All feeds begin at r1, so those whose home it is stay there.
func newStageFromR1(t *testing.T, set ...func(*config.Config)) *clusterStage {
	s := newClusterStage(t, 1, set...)
	s.join("r2", set...)
	s.join("r3", set...)
	s.awaitMembers(3)
	return s
}

// A tally is what a viewer of a pickyOrigin has got.
type tally struct {
	newest, jumps, gaps int
	marks               []string // "down" and "up"
}

func (r recording) tally() (got tally) {
	for e := range sse.NewReader(strings.NewReader(r.String())).All() {
		var n int
		_, err := fmt.Sscanf(string(e.Data), `{"k":"a","n":%d}`, &n)
		switch {
		case err == nil:
			if got.newest != 0 && n != got.newest+1 {
				got.jumps++
			}
			got.newest = n
		case e.Type == sse.TypeGap:
			got.gaps++
		case e.Type == sse.TypeSource && strings.Contains(string(e.Data), `"down"`):
			got.marks = append(got.marks, "down")
		case e.Type == sse.TypeSource:
			got.marks = append(got.marks, "up")
		}
	}
	return got
}

func (r recording) wantCurrent(o *pickyOrigin) tally {
	r.t.Helper()
	got := r.tally()
	if got.newest < o.newest()-2 || len(got.marks)%2 != 0 {
		r.t.Fatalf("the origin is at %d, and the viewer has %+v", o.newest(), got)
	}
	return got
}

func (r recording) wantWhole(o *pickyOrigin) {
	r.t.Helper()
	if got := r.wantCurrent(o); got.jumps+got.gaps > 0 {
		r.t.Errorf("want each event once, and no gap: %+v", got)
	}
}

func (s *clusterStage) wantSum(metric string, want float64) {
	s.t.Helper()
	if got := s.sum(metric); got != want {
		s.t.Errorf("%s is %v over all relays, want %v", metric, got, want)
	}
}

func (s *clusterStage) wantNoMove() {
	s.t.Helper()
	s.wantSum("freshet_feed_takeovers_total", 0)
	s.wantSum("freshet_feed_unreadable", 0)
}

// Both sides of a feed's placement: it leaves a relay that is wrong, and nothing else makes it move needlessly.
func TestWrongRelay(t *testing.T) {
	t.Parallel()
	for _, story := range []struct {
		name   string
		isLong bool
		tell   func(*testing.T, *pickyOrigin)
	}{
		{"each is refused in turn", false, eachRefusedInTurn},
		{"a dropped connection", true, refusedAtR1("sse", "", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })},
		{"a stream that ends at once", true, refusedAtR1("sse", "", streaming("data: welcome\n\n", false))},
		{"the provider's error", true, refusedAtR1("sse", `, fail: {error: key}`, streaming("data: {\"error\":\"key\"}\n\n", false))},
		{"a socket with demand", true, refusedAtR1("ws", `, demand: {subscribe: ., unsubscribe: ., allow: a}`, answering(403))},
		{"a poll with demand", true, refusedAtR1("poll", `, demand: {allow: a}`, answering(403))},
		{"two are refused", true, twoRefused},
		{"no return before a restart", true, noReturnBeforeRestart},
		{"the stand-in is refused", false, standInRefused},
		{"the stand-in must wait", true, standInThrottled},
		{"the other side is refused", true, otherSideRefused},
		{"a crash loop", true, crashLoop},
		{"down for all for 20 s", false, downForAll(20*time.Second, 0)},
		{"down for all for 20 s, and repeats", true, downForAll(20*time.Second, 1000)},
		{"down for all for half an hour, and repeats", true, downForAll(30*time.Minute, 1000)},
		{"back just before the probe", false, backBeforeProbe},
		{"back for all but one", true, backForAllButOne(http.StatusBadGateway, 5*time.Minute)},
		{"back for all but one, with the same status", true, backForAllButOne(http.StatusForbidden, 20*time.Second)},
		{"a probe takes the only connection", true, withOneSlot(false)},
		{"refused at an origin with one connection", true, withOneSlot(true)},
		{"Retry-After", true, retryAfterBindsProbes},
		{"a short Retry-After for one", true, brieflyThrottledAtR1},
		{"probes hang", false, probesHang},
		{"Retry-After for the other relays", false, probesBanned},
		{"single polls fail", false, singlePollsFail},
		{"polls share a limit", true, pollsShareALimit(answering(http.StatusTooManyRequests), 6)},
		{"polls share a limit with Retry-After", true, pollsShareALimit(askingToWait("2"), 0)},
		{"refused long after an outage", true, refusedLongAfterAnOutage},
		{"only probes are served", true, onlyProbesServed},
		{"quiet", true, servedAtR1(", event_timeout: 1s", streaming("", true))},
		{"idle", false, servedAtR1(", idle_timeout: 1s", streaming("", true))},
		{"unmapped", true, servedAtR1(", idle_timeout: 3s, unmapped_timeout: 1s", streaming("data: {}\n\n", true))},
		{"30 feeds", true, thirtyFeedsSpread},
		{"a feed is added and removed", false, addedRelayByRelay},
	} {
		t.Run(story.name, func(t *testing.T) {
			if story.isLong && testing.Short() {
				t.Skip("takes long")
			}
			inVirtualTime(t, func(t *testing.T) { story.tell(t, newPickyOrigin(t)) })
		})
	}
	t.Run("a new key in a mixed cluster", newKeyInMixedCluster)
}

// The main job, with each kind of feed.
func eachRefusedInTurn(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("sse"), o.settings("ws"), o.settings("poll")))
	viewers := map[string]recording{}
	for i, topic := range []string{"sse", "ws", "poll"} {
		viewers[topic] = recordStream(t, s.members[i], topic)
	}
	time.Sleep(15 * time.Second)
	for _, m := range s.members {
		had := m.count("freshet_feeds_pulled")
		o.treat(answering(http.StatusForbidden), m.name)
		time.Sleep(recovery)
		for _, viewer := range viewers {
			viewer.wantCurrent(o)
		}
		if blamed := m.count("freshet_feed_unreadable"); blamed != had {
			t.Errorf("%s has read %v feeds, and reports %v as unreadable", m.name, had, blamed)
		}
		o.treat(nil, m.name)
	}
	viewers["sse"].wantWhole(o)
	if got := viewers["ws"].tally(); got.gaps != got.jumps || got.gaps == 0 {
		t.Errorf("want one gap for each loss of the WebSocket: %+v", got)
	}
	o.wantNoOverlaps()
}

func refusedAtR1(transport, settings string, fault http.HandlerFunc) func(*testing.T, *pickyOrigin) {
	return func(t *testing.T, o *pickyOrigin) {
		feed := strings.Replace(o.settings(transport), "/poll", "/poll?keys={keys}", 1) + settings
		s := newStageFromR1(t, o.feeds(feed))
		viewer := recordStream(t, s.member("r3"), transport+"?keys=a")
		time.Sleep(15 * time.Second)
		o.treat(fault, "r1")
		time.Sleep(recovery)
		viewer.wantCurrent(o)
		s.wantSum("freshet_feed_takeovers_total", 1)
		o.wantNoOverlaps()
	}
}

func twoRefused(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	viewer := recordStream(t, s.member("r1"), "sse")
	time.Sleep(15 * time.Second)
	order := feedOrder(ownedByR1("sse"), threeRelays)
	o.treat(answering(http.StatusUnauthorized), order[0].Name, order[1].Name)
	time.Sleep(recovery)
	viewer.wantWhole(o)
	s.wantSum("freshet_feed_takeovers_total", 1)
}

func noReturnBeforeRestart(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	home, viewer := s.member("r1"), recordStream(t, s.member("r3"), "sse")
	time.Sleep(15 * time.Second)
	o.treat(answering(http.StatusForbidden), "r1")
	time.Sleep(recovery)
	o.treat(nil, "r1")
	moved := time.Now()
	time.Sleep(homecoming)
	s.wantSum("freshet_feed_unreadable", 1)
	home.leave()
	home.restart()
	time.Sleep(115 * time.Second)
	if early := o.visitsSince(moved, "/sse", "r1"); len(early) > 0 {
		t.Errorf("r1 has called the origin too early: %+v", early)
	}
	time.Sleep(10 * time.Second)
	if reader := o.reader("/sse"); reader != "r1" {
		t.Errorf("%s reads the feed, want r1", reader)
	}
	s.wantSum("freshet_feed_unreadable", 0)
	viewer.wantWhole(o)
}

// The only relay that can read the feed restarts. The feed waits neither for two minutes nor for a probe.
func standInRefused(t *testing.T, o *pickyOrigin) {
	o.treat(answering(http.StatusForbidden), "r2", "r3")
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	viewer := recordStream(t, s.member("r3"), "sse")
	time.Sleep(5 * time.Second)
	s.member("r1").leave()
	time.Sleep(40 * time.Second)
	s.member("r1").restart()
	time.Sleep(5 * time.Second)
	viewer.wantWhole(o)
}

// No probe can show that the home is served. The feed goes there after two minutes all the same.
func standInThrottled(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	viewer := recordStream(t, s.member("r3"), "sse")
	time.Sleep(5 * time.Second)
	s.member("r1").leave()
	s.member("r1").restart()
	time.Sleep(time.Minute)
	o.treat(askingToWait("50"), "r2", "r3")
	time.Sleep(homecoming - time.Minute)
	if pulled := s.member("r1").count("freshet_feeds_pulled"); pulled != 1 {
		t.Errorf("r1 pulls %v feeds, want 1", pulled)
	}
	time.Sleep(50 * time.Second)
	viewer.wantWhole(o)
	s.wantSum("freshet_feed_unreadable", 0)
}

func askingToWait(seconds string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", seconds)
		w.WriteHeader(http.StatusTooManyRequests)
	}
}

// The feed returns at once after a partition, in which the origin has served only the relay that was cut off.
func otherSideRefused(t *testing.T, o *pickyOrigin) {
	o.treat(answering(http.StatusConflict), "r2", "r3")
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	viewer := recordStream(t, s.member("r3"), "sse")
	time.Sleep(5 * time.Second)
	s.net.Partition([]string{"r1"}, []string{"r2", "r3"})
	time.Sleep(time.Minute)
	s.net.Heal()
	s.awaitMembers(3)
	time.Sleep(8 * time.Second)
	viewer.wantCurrent(o)
	s.wantSum("freshet_feed_unreadable", 0)
}

func crashLoop(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("ws")))
	viewer := recordStream(t, s.member("r3"), "ws")
	for range 6 {
		time.Sleep(25 * time.Second)
		s.member("r1").kill()
		time.Sleep(time.Second)
		s.member("r1").restart()
	}
	if got := viewer.wantCurrent(o); got.gaps != 1 {
		t.Errorf("want one gap, as if r1 had stayed dead: %+v", got)
	}
}

func downForAll(outage time.Duration, repeats int) func(*testing.T, *pickyOrigin) {
	return func(t *testing.T, o *pickyOrigin) {
		o.repeats = repeats
		withLogin := strings.Replace(o.settings("sse"), "/sse", "/sse?t={login.token}", 1) + fmt.Sprintf(", login: {url: %q}", o.url+"/login")
		s := newStageFromR1(t, o.feeds(withLogin, o.settings("ws")))
		replayed, live := recordStream(t, s.member("r2"), "sse"), recordStream(t, s.member("r3"), "ws")
		time.Sleep(15 * time.Second)
		began := time.Now()
		o.treat(answering(http.StatusServiceUnavailable), threeRelays...)
		for time.Since(began) < outage {
			time.Sleep(20 * time.Second)
			if down := s.member("r1").count("freshet_feed_outages"); down != 2 {
				t.Fatalf("after %v, r1 reports %v outages, which restarts FreshetFeedDown", time.Since(began), down)
			}
			if probes := o.visitsSince(time.Now().Add(-10*time.Minute), "/sse", "r2", "r3"); len(probes) == 0 || len(probes) > 6 {
				t.Fatalf("%d probes in ten minutes, want 1 to 6", len(probes))
			}
		}
		if logins, attempts := len(o.visitsSince(began, "/login", "")), len(o.visitsSince(began, "/sse", threeRelays...)); logins > attempts {
			t.Errorf("%d logins for %d attempts", logins, attempts)
		}
		o.treat(nil, threeRelays...)
		time.Sleep(32 * time.Second) // the longest backoff, and an event
		replayed.wantWhole(o)
		if got := live.wantCurrent(o); got.gaps != 1 || !slices.Equal(got.marks, []string{"down", "up"}) {
			t.Errorf("want one gap and one mark: %+v", got)
		}
		s.wantNoMove()
		o.wantNoOverlaps()
	}
}

func backBeforeProbe(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	viewer := recordStream(t, s.member("r2"), "sse")
	time.Sleep(15 * time.Second)
	o.treat(answering(http.StatusBadGateway), "r1")
	eventually(t, "a probe", func() (string, bool) { return "none", o.reader("/sse") != "r1" })
	o.treat(nil, "r1")
	time.Sleep(6 * time.Second)
	viewer.wantWhole(o)
	s.wantNoMove()
	o.wantNoOverlaps()
}

func backForAllButOne(status int, outage time.Duration) func(*testing.T, *pickyOrigin) {
	return func(t *testing.T, o *pickyOrigin) {
		s := newStageFromR1(t, o.feeds(o.settings("sse")))
		viewer := recordStream(t, s.member("r2"), "sse")
		time.Sleep(15 * time.Second)
		o.treat(answering(status), threeRelays...)
		time.Sleep(outage)
		o.treat(answering(http.StatusForbidden), "r1")
		o.treat(nil, "r2", "r3")
		back := time.Now()
		eventually(t, "a refusal", func() (string, bool) { return "none", len(o.visitsSince(back, "/sse", "r1")) > 0 })
		time.Sleep(recovery)
		viewer.wantWhole(o)
	}
}

// The origin serves one connection, and the next only five seconds after its end. A probe gets the first.
func withOneSlot(isR1Wrong bool) func(*testing.T, *pickyOrigin) {
	return func(t *testing.T, o *pickyOrigin) {
		s := newStageFromR1(t, o.feeds(o.settings("sse")+", idle_timeout: 1h"))
		time.Sleep(15 * time.Second)
		var slot sync.Mutex
		var wasTaken atomic.Bool
		o.treat(func(w http.ResponseWriter, r *http.Request) {
			isBarred := r.Header.Get("Relay") == "r1" && (isR1Wrong || !wasTaken.Load())
			if isBarred || !slot.TryLock() {
				w.WriteHeader(http.StatusConflict)
				return
			}
			wasTaken.Store(true)
			streaming("", true)(w, r)
			time.AfterFunc(5*time.Second, slot.Unlock)
		}, threeRelays...)
		time.Sleep(90 * time.Second)
		s.wantSum("freshet_feed_outages", 0)
		if isR1Wrong {
			s.wantSum("freshet_feed_takeovers_total", 1)
		} else {
			s.wantNoMove()
		}
	}
}

func retryAfterBindsProbes(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	time.Sleep(15 * time.Second)
	began := time.Now()
	o.treat(askingToWait("40"), threeRelays...)
	time.Sleep(5 * time.Minute)
	visits := o.visitsSince(began, "/sse", threeRelays...)
	for i := 1; i < len(visits); i++ {
		if pause := visits[i].at.Sub(visits[i-1].at); pause < 40*time.Second || pause > 41*time.Second {
			t.Errorf("%s has come %v after %s, want 40 s", visits[i].relay, pause, visits[i-1].relay)
		}
	}
	if probes := o.visitsSince(began, "/sse", "r2", "r3"); len(probes) > 0 {
		t.Errorf("other relays have taken requests that were due to r1: %+v", probes)
	}
	s.wantNoMove()
}

// The backoff grows until it has room for a probe.
func brieflyThrottledAtR1(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	viewer := recordStream(t, s.member("r3"), "sse")
	time.Sleep(15 * time.Second)
	began := time.Now()
	o.treat(askingToWait("1"), "r1")
	time.Sleep(time.Minute)
	viewer.wantWhole(o)
	s.wantSum("freshet_feed_takeovers_total", 1)
	visits := o.visitsSince(began, "/sse", threeRelays...)
	for i := 1; i < len(visits); i++ {
		pause := visits[i].at.Sub(visits[i-1].at)
		if visits[i-1].relay == "r1" && pause < time.Second {
			t.Errorf("%s has come %v after r1 was refused, want 1 s", visits[i].relay, pause)
		}
	}
}

// The origin has banned the other relays, which shows only when it fails.
func probesBanned(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	viewer := recordStream(t, s.member("r2"), "sse")
	time.Sleep(15 * time.Second)
	began := time.Now()
	o.treat(askingToWait("3600"), "r2", "r3")
	o.treat(answering(http.StatusBadGateway), "r1")
	time.Sleep(time.Minute)
	o.treat(nil, "r1")
	time.Sleep(32 * time.Second) // the longest backoff, and an event
	viewer.wantWhole(o)
	if probes := o.visitsSince(began, "/sse", "r2", "r3"); len(probes) != 1 {
		t.Errorf("want one probe, and none before its Retry-After: %+v", probes)
	}
	s.wantNoMove()
}

// A firewall drops the other relays' requests, which shows only when the origin fails.
func probesHang(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("poll")))
	time.Sleep(15 * time.Second)
	began := time.Now()
	o.treat(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, "r2", "r3")
	o.treat(answering(http.StatusBadGateway), "r1")
	time.Sleep(40 * time.Second)
	if len(o.visitsSince(began, "/poll", "r2", "r3")) == 0 {
		t.Error("no other relay has tried the origin")
	}
	polls := o.visitsSince(began, "/poll", "r1")
	for i := 1; i < len(polls); i++ {
		if pause := polls[i].at.Sub(polls[i-1].at); pause > 1200*time.Millisecond {
			t.Errorf("r1 has paused for %v, want 1 s", pause)
		}
	}
	s.wantNoMove()
	o.wantNoOverlaps()
}

// Requests count towards a quota, and a failure that is over by the next poll is no reason to move.
func singlePollsFail(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(strings.Replace(o.settings("poll"), "poll: 1s", "poll: 10s", 1)))
	time.Sleep(15 * time.Second)
	began := time.Now()
	for range 3 {
		o.treat(answering(http.StatusInternalServerError), "r1")
		time.Sleep(10 * time.Second)
		o.treat(nil, "r1")
		time.Sleep(10 * time.Second)
	}
	if polls := o.visitsSince(began, "/poll", threeRelays...); len(polls) != 6 {
		t.Errorf("%d requests in a minute, want 6", len(polls))
	}
	s.wantNoMove()
}

// Whichever relay has the feed is refused. It goes round once at most.
func onlyProbesServed(t *testing.T, o *pickyOrigin) {
	s := newStageFromR1(t, o.feeds(o.settings("sse")))
	o.treat(func(w http.ResponseWriter, r *http.Request) {
		if s.member(r.Header.Get("Relay")).count("freshet_feeds_pulled") > 0 {
			w.WriteHeader(http.StatusForbidden)
		} else {
			streaming("", true)(w, r)
		}
	}, threeRelays...)
	time.Sleep(5 * time.Minute)
	if moves := s.sum("freshet_feed_takeovers_total"); moves == 0 || moves > 3 {
		t.Errorf("%v moves, want 1 to 3", moves)
	}
	s.wantSum("freshet_feed_outages", 1)
}

// The feed is down at r1, though its connections are accepted.
func servedAtR1(settings string, fault http.HandlerFunc) func(*testing.T, *pickyOrigin) {
	return func(t *testing.T, o *pickyOrigin) {
		s := newStageFromR1(t, o.feeds(o.settings("sse")+settings))
		o.treat(fault, "r1")
		time.Sleep(time.Minute)
		s.wantSum("freshet_feed_outages", 1)
		if probes := o.visitsSince(o.began, "/sse", "r2", "r3"); len(probes) > 0 {
			t.Errorf("other relays have called the origin: %+v", probes)
		}
	}
}

func feedOrder(feed string, relays []string) []agree.Member {
	var members []agree.Member
	for _, name := range relays {
		members = append(members, agree.Member{Name: name, State: agree.Ready})
	}
	return agree.Order("feed:"+feed, members)
}

func thirtyFeedsSpread(t *testing.T, o *pickyOrigin) {
	var settings []string
	for i := range 30 {
		settings = append(settings, fmt.Sprintf(`url: "%s/sse/t%d", topic: t%[2]d`, o.url, i))
	}
	feeds := o.feeds(settings...)
	s := newClusterStage(t, 3, feeds)
	wantSpread := func(after string, within time.Duration) {
		time.Sleep(within)
		for i := range settings {
			name := fmt.Sprint("t", i)
			if got, want := o.reader("/sse/"+name), feedOrder(name, names(s.running()))[0].Name; got != want {
				t.Errorf("after %s, %s reads %s, want %s", after, got, name, want)
			}
		}
	}
	wantSpread("the first start", 10*time.Second)
	for _, m := range s.all() {
		m.leave()
		m.restart()
	}
	wantSpread("a rolling restart", homecoming)
	s.join("r4", feeds)
	s.join("r5", feeds)
	wantSpread("two relays were added", homecoming)
	s.wantSum("freshet_feed_unreadable", 0)
}

// The feed's home never has it.
func addedRelayByRelay(t *testing.T, o *pickyOrigin) {
	s := newClusterStage(t, 3)
	viewer := recordStream(t, s.member("r1"), "sse")
	roll := func(set ...func(*config.Config)) {
		for _, m := range s.others(s.member("r1")) {
			m.leave()
			m.set = set
			m.restart()
			time.Sleep(15 * time.Second)
		}
	}
	roll(o.feeds(o.settings("sse")))
	viewer.wantWhole(o)
	if blamed := s.member("r1").count("freshet_feed_unreadable"); blamed != 1 {
		t.Errorf("r1 reports %v feeds as unreadable, want 1", blamed)
	}
	roll()
	for _, metric := range []string{"freshet_feed_unreadable", "freshet_feeds_unconfigured", "freshet_feed_outages"} {
		s.wantSum(metric, 0)
	}
}
