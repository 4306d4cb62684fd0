package feeds

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/feedcheck"
	"freshet/origin/sse"
	"freshet/relay"
)

const scoresFeed = `url: "http://o/", topic: scores, event_key: "{match}"`

func checkFeed(t *testing.T, feed string, origins http.RoundTripper) (feedcheck.Report, error) {
	t.Helper()
	all, err := config.LoadFeeds(writeConfig(t, "{"+feed+"}"), nil)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	report, err := (&Trial{Feed: all[0], Topic: "live/a"}).check(t.Context(), 0, &http.Client{Transport: origins})
	if took := time.Since(began); took > feedcheck.DefaultWatch+35*time.Second {
		t.Errorf("the check took %v", took)
	}
	return report, err
}

// wantReport checks a feed. It wants some findings, as in "replay LOSS", and no other loss or warning.
func wantReport(t *testing.T, feed string, origins http.RoundTripper, want ...string) feedcheck.Report {
	t.Helper()
	report, err := checkFeed(t, feed, origins)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range report {
		finding := f.Subject + " " + string(f.Verdict)
		got = append(got, finding)
		isFault := f.Verdict == feedcheck.Loss || f.Verdict == feedcheck.Warning
		if isFault && !slices.Contains(want, finding) && f.Subject != "current values" {
			t.Errorf("unwanted finding: %s", finding)
		}
		if f.Verdict != feedcheck.OK && f.Advice == "" {
			t.Errorf("%s has no advice", finding)
		}
	}
	for _, finding := range want {
		if !slices.Contains(got, finding) {
			t.Errorf("missing finding: %s", finding)
		}
	}
	t.Log("\n" + strings.Join(report.Lines(), "\n"))
	return report
}

func TestCheckFindsHabits(t *testing.T) {
	const beat, busy = 15 * time.Second, 20 * time.Millisecond
	for _, c := range []struct {
		name     string
		origin   *scoreboard
		settings string
		want     string
	}{
		{"correct", &scoreboard{id: hashes, history: 50, onUnknown: "gap", sendsValues: true, heartbeat: beat}, "",
			"ids ok, replay ok, unknown id ok, current values ok, silence ok, buffering ok"},
		{"correct and busy", &scoreboard{id: timestamps, history: 50, onUnknown: "gap", interval: busy}, "",
			"replay ok, unknown id ok, current values unknown, silence unknown, buffering ok"},
		{"no ids", &scoreboard{}, "", "ids warning, replay ok, current values warning, marks warning"},
		{"ids for each connection", &scoreboard{perConnection: true}, "", "replay LOSS, unknown id LOSS, marks warning"},
		{"no history, and says so", &scoreboard{id: hashes, onUnknown: "gap"}, "", "replay warning, unknown id ok, marks warning"},
		{"short history", &scoreboard{id: timestamps, history: 10}, "", "replay ok, unknown id warning"},
		{"short history of counting ids", &scoreboard{id: counting, history: 10}, "", "replay ok, unknown id ok"},
		{"too few ids to count", &scoreboard{id: counting, history: 10, interval: 10 * time.Second}, "", "replay ok, unknown id unknown"},
		{"header", &scoreboard{id: hashes, history: 10, onUnknown: "Last-Event-ID"}, "", "replay ok, unknown id ok"},
		{"header of Mercure 1", &scoreboard{id: hashes, history: 10, onUnknown: "Mercure-Last-Event-ID"}, "", "unknown id ok"},
		{"410", &scoreboard{id: hashes, history: 10, onUnknown: "410"}, "", "unknown id ok"},
		{"empty 200", &scoreboard{id: hashes, history: 10, onUnknown: "empty"}, "", "unknown id ok"},
		{"empty 200 with retry", &scoreboard{id: hashes, history: 10, onUnknown: "retry"}, "", "unknown id warning"},
		{"empty 200 without a type", &scoreboard{id: hashes, history: 10, onUnknown: "untyped"}, "", "unknown id ok"},
		{"400 with Retry-After", &scoreboard{id: hashes, history: 10, onUnknown: "400", retryAfter: "1"}, "", "unknown id warning"},
		{"confirms any id", &scoreboard{id: counting, history: 10, confirms: true}, "", "replay ok, unknown id warning"},
		{"index into a list", &scoreboard{id: counting, history: 20_000, onUnknown: "wait", heartbeat: time.Second}, "",
			"replay ok, unknown id LOSS"},
		{"slow index", &scoreboard{id: counting, history: 20_000, onUnknown: "wait", interval: 4 * time.Second}, "", "unknown id LOSS"},
		{"quiet index", &scoreboard{id: counting, history: 20_000, onUnknown: "wait", interval: 15 * time.Second}, "", "unknown id unknown"},
		{"index, and a late header", &scoreboard{id: counting, history: 20_000, onUnknown: "wait", holdsHeader: true}, "",
			"unknown id LOSS, header warning"},
		{"slow origin that counts", &scoreboard{id: counting, history: 10, interval: 3 * time.Second}, "", "unknown id ok"},
		{"ends after 30 s", &scoreboard{id: hashes, history: 10, onUnknown: "gap", interval: busy * 10, lifetime: 30 * time.Second}, "", "stream end ok"},
		{"ends after 3 s", &scoreboard{id: hashes, history: 10, onUnknown: "gap", lifetime: 3 * time.Second}, "", "stream end warning"},
		{"ends without a replay", &scoreboard{interval: busy * 10, lifetime: 30 * time.Second}, "", "ids warning, marks warning, stream end warning"},
		{"header with a heartbeat", &scoreboard{id: counting, history: 10, interval: time.Hour, heartbeat: beat, holdsHeader: true}, "", "header warning"},
		{"header with an event", &scoreboard{id: counting, history: 10, holdsHeader: true}, "", "header warning"},
		{"header with values", &scoreboard{id: hashes, history: 10, onUnknown: "gap", interval: time.Hour, heartbeat: beat, sendsValues: true, holdsHeader: true}, "",
			"header warning"},
		{"500", &scoreboard{id: hashes, history: 10, onUnknown: "500"}, "", "unknown id warning"},
		{"204", &scoreboard{id: hashes, history: 10, onUnknown: "204"}, "", "unknown id LOSS"},
		{"repeats its history", &scoreboard{id: counting, history: 30, repeatsAll: true}, "", "replay ok, current values ok"},
		{"repeats too much", &scoreboard{id: counting, history: 8300, repeatsAll: true}, "", "replay warning"},
		{"needless resume: none", &scoreboard{id: hashes, history: 10, onUnknown: "gap"}, ", resume: none", "replay warning, marks warning"},
		{"advised resume: none", &scoreboard{id: hashes, history: 10}, ", resume: none", "replay ok, unknown id ok, marks warning"},
		{"quiet", &scoreboard{id: hashes, history: 10, interval: time.Hour, heartbeat: beat}, "",
			"ids unknown, replay unknown, unknown id unknown, current values unknown, silence ok"},
		{"quiet with values", &scoreboard{id: hashes, history: 10, interval: time.Hour, heartbeat: beat, sendsValues: true, onUnknown: "gap"}, "",
			"ids ok, replay unknown, unknown id ok, current values ok"},
		{"quiet with history", &scoreboard{id: hashes, history: 10, interval: time.Hour, heartbeat: beat, repeatsAll: true}, "",
			"replay ok, unknown id warning"},
		{"long poll", &scoreboard{id: hashes, history: 10, interval: 5 * time.Second, hold: 20 * time.Second, onUnknown: "gap"}, "",
			"replay ok, unknown id ok, buffering ok"},
		{"long poll without history", &scoreboard{id: hashes, interval: 10 * time.Second, hold: 20 * time.Second}, "",
			"replay LOSS, unknown id LOSS, marks warning"},
		{"quiet long poll", &scoreboard{id: hashes, history: 10, interval: time.Hour, hold: 90 * time.Second}, ", idle_timeout: 2m",
			"ids unknown, replay unknown, unknown id unknown, silence unknown"},
		{"behind nginx", &scoreboard{id: counting, history: 500, interval: 450 * time.Millisecond, buffer: 4096, holdsHeader: true}, "",
			"replay unknown, unknown id unknown, buffering warning"},
		{"quiet behind nginx", &scoreboard{id: counting, history: 500, interval: time.Minute, buffer: 4096, holdsHeader: true}, "",
			"silence warning, buffering unknown"},
		{"transform with a cursor", &scoreboard{}, `, transform: '{data: .}, {cursor: .play}'`, "ids ok, replay unknown, unknown id unknown"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				feed := scoresFeed + c.settings
				if strings.Contains(feed, "transform") {
					feed = `url: "http://o/", topic: scores` + c.settings
				}
				wantReport(t, feed, c.origin.start(), strings.Split(c.want, ", ")...)
				if most := c.origin.most.Load(); most != 1 {
					t.Errorf("%d connections at once", most)
				}
			})
		})
	}
}

func TestCheckWantsNoMoreEventsOnceTheIDsCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Its ids count, but come only at the start of a stream.
		origin := inProcess{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			w.WriteHeader(http.StatusOK)
			if r.Header.Get("Last-Event-ID") == "" {
				for n := 100; n < 130; n++ {
					fmt.Fprintf(w, "id: %d\n%s", n, scoreOf(n))
				}
			}
			<-r.Context().Done()
		})}
		report := wantReport(t, scoresFeed, origin, "ids ok", "replay unknown", "unknown id unknown", "silence warning")
		namesReplay := func(f feedcheck.Finding) bool { return strings.HasSuffix(f.Fact, "only if the origin replays.") }
		if !slices.ContainsFunc(report, namesReplay) {
			t.Error("no finding says that a replay is all that is missing")
		}
	})
}

// gapsAfterOutage runs a feed through an outage of its origin, and returns the gaps and the number of
// events that a viewer has missed.
func gapsAfterOutage(t *testing.T, feed string, origin *scoreboard, outage time.Duration) (gaps, missed int) {
	t.Helper()
	s := newStage(t, "feeds: [{"+feed+"}]", origin.start(), relay.Config{})
	viewer := s.Listen("scores", "")
	time.Sleep(5 * time.Second)
	origin.isDown.Store(true)
	time.Sleep(outage)
	origin.isDown.Store(false)
	time.Sleep(3 * time.Minute)
	viewer.Leave()
	var minutes []int
	for _, e := range viewer.events {
		var match, minute int
		if _, err := fmt.Sscanf(string(e.Data), `{"match":%d,"minute":%d`, &match, &minute); err == nil {
			minutes = append(minutes, minute)
		} else if e.Type == sse.TypeGap {
			gaps++
		}
	}
	if len(minutes) == 0 || origin.newest()-slices.Max(minutes) > 1 {
		t.Fatal("the feed has not recovered")
	}
	return gaps, slices.Max(minutes) - slices.Min(minutes) + 1 - len(minutes)
}

// Each case has a silent loss, which the check finds, and which its advice ends.
func TestCheckAdviceEndsSilentLoss(t *testing.T) {
	short := func(onUnknown string) *scoreboard {
		return &scoreboard{id: timestamps, history: 10, onUnknown: onUnknown}
	}
	byParameter := func() *scoreboard { return &scoreboard{id: hashes, history: 200, parameter: "since", onUnknown: "gap"} }
	for _, c := range []struct {
		advice        string
		before, after func() *scoreboard
		settings      string
		wantGaps      int
		verdict       feedcheck.Verdict
	}{
		{"resume: none", func() *scoreboard { return &scoreboard{id: hashes} }, nil, ", resume: none", 1, feedcheck.Loss},
		{"resume: NAME", byParameter, nil, ", resume: since", 0, feedcheck.Loss},
		{"freshet.gap", func() *scoreboard { return short("") }, func() *scoreboard { return short("gap") }, "", 1, feedcheck.Warning},
		{"respond 410", func() *scoreboard { return short("") }, func() *scoreboard { return short("410") }, "", 1, feedcheck.Warning},
	} {
		if c.after == nil {
			c.after = c.before
		}
		t.Run(c.advice, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				report, err := checkFeed(t, scoresFeed, c.before().start())
				advises := func(f feedcheck.Finding) bool {
					return f.Verdict == c.verdict && strings.Contains(f.Advice, c.advice)
				}
				if err != nil || !slices.ContainsFunc(report, advises) {
					t.Fatalf("%v, %v", report, err)
				}
				if gaps, missed := gapsAfterOutage(t, scoresFeed, c.before(), 30*time.Second); gaps > 0 || missed == 0 {
					t.Errorf("a false alarm: %d gaps, %d events missed", gaps, missed)
				}
				var want []string
				if c.advice == "resume: none" {
					want = []string{"marks warning"}
				}
				wantReport(t, scoresFeed+c.settings, c.after().start(), want...)
				if gaps, missed := gapsAfterOutage(t, scoresFeed+c.settings, c.after(), 30*time.Second); gaps != c.wantGaps || gaps == 0 && missed > 0 {
					t.Errorf("with the advice: %d gaps, %d events missed", gaps, missed)
				}
			})
		})
	}
}

// Where the check passes an origin, the relay must indeed see the loss.
func TestCheckPassesOnlyWhatTheRelaySees(t *testing.T) {
	for name, origin := range map[string]*scoreboard{
		"counting ids": {id: counting, history: 10, interval: 200 * time.Millisecond},
		"no ids":       {},
		"header":       {id: hashes, history: 10, onUnknown: "Last-Event-ID"},
		"Mercure 1":    {id: hashes, history: 10, onUnknown: "Mercure-Last-Event-ID"},
		"empty 200":    {id: hashes, history: 10, onUnknown: "empty"},
		"untyped 200":  {id: hashes, history: 10, onUnknown: "untyped"},
		"400":          {id: hashes, history: 10, onUnknown: "400"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if report, err := checkFeed(t, scoresFeed, origin.start()); err != nil || report.Has(feedcheck.Loss) {
					t.Fatalf("%v, %v", report, err)
				}
				if gaps, missed := gapsAfterOutage(t, scoresFeed, origin, 30*time.Second); gaps == 0 || missed == 0 {
					t.Errorf("%d gaps, %d events missed", gaps, missed)
				}
			})
		})
	}
}

func TestCheckAdviceEndsAStuckLongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		longPoll := func(onUnknown string) *scoreboard {
			return &scoreboard{id: hashes, history: 10, onUnknown: onUnknown, interval: 2 * time.Second, hold: 20 * time.Second}
		}
		report := wantReport(t, scoresFeed, longPoll("404").start(), "unknown id warning")
		if text := fmt.Sprint(report); strings.Contains(text, "respond 410") || !strings.Contains(text, "freshet.gap") {
			t.Errorf("the advice is wrong for a long poll: %s", text)
		}
		for _, onUnknown := range []string{"gap", "410"} {
			wantReport(t, scoresFeed, longPoll(onUnknown).start(), "unknown id ok")
			if gaps, missed := gapsAfterOutage(t, scoresFeed, longPoll(onUnknown), time.Minute); gaps == 0 || missed == 0 {
				t.Errorf("with %s: %d gaps, %d events missed", onUnknown, gaps, missed)
			}
		}
	})
}

func TestCheckSaysHowFarAReplayReached(t *testing.T) {
	withHoles := func(n int) string { return counting(n + n/7) }
	for name, c := range map[string]struct {
		origin *scoreboard
		want   string
	}{
		"database":      {&scoreboard{id: withHoles, history: 20_000, onUnknown: "wait"}, `at least 100\d\d events, to the id "2"`},
		"long history":  {&scoreboard{id: hashes, history: 500}, `at least 3\d events and [34]\ds`},
		"short history": {&scoreboard{id: hashes, history: 10}, `at least 3 events.* did not reach back [34]\ds`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				text := fmt.Sprint(wantReport(t, scoresFeed, c.origin.start(), "replay ok", "unknown id warning"))
				if !regexp.MustCompile(c.want).MatchString(text) || strings.Contains(text, "resume: none") {
					t.Errorf("want %s, and no advice to give up the replay", c.want)
				}
			})
		})
	}
}

func TestCheckAdviceEndsWarning(t *testing.T) {
	const gzipped = `, headers: {Accept-Encoding: gzip}`
	setting := regexp.MustCompile(`\w+_timeout: \w+`)
	for _, c := range []struct {
		advice, finding string
		origin          *scoreboard
		settings        string
		follow          func(b *scoreboard) // nil = remove the settings, and add the one that the advice names
	}{
		{"idle_timeout: ", "silence warning", &scoreboard{interval: 30 * time.Second}, ", idle_timeout: 20s", nil},
		{"event_timeout: ", "silence warning", &scoreboard{interval: 20 * time.Second}, ", event_timeout: 10s", nil},
		{"comment line", "silence warning", &scoreboard{interval: time.Hour}, "", func(b *scoreboard) { b.heartbeat = 15 * time.Second }},
		{"hold a request", "silence warning", &scoreboard{interval: 20 * time.Second, hold: 3 * time.Second}, "", func(b *scoreboard) { b.hold = 10 * time.Second }},
		{"flush after each", "buffering warning", &scoreboard{interval: 100 * time.Millisecond, buffer: 4096}, "", func(b *scoreboard) { b.buffer = 0 }},
		{"Remove Accept-Encoding", "buffering unknown", &scoreboard{compresses: true, heartbeat: time.Second}, gzipped + ", idle_timeout: 2m", nil},
		{"Remove Accept-Encoding", "buffering warning", &scoreboard{compresses: true, interval: 10 * time.Millisecond}, gzipped, nil},
		{"all current values", "current values warning", &scoreboard{}, "", func(b *scoreboard) { b.sendsValues = true }},
	} {
		t.Run(c.advice, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.origin.id, c.origin.history, c.origin.onUnknown = hashes, 100, "gap"
				find := func(r feedcheck.Report) feedcheck.Finding {
					return r[slices.IndexFunc(r, func(f feedcheck.Finding) bool { return strings.HasPrefix(c.finding, f.Subject) })]
				}
				advice := find(wantReport(t, scoresFeed+c.settings, c.origin.start(), c.finding)).Advice
				if !strings.Contains(advice, c.advice) {
					t.Fatalf("the advice is %q", advice)
				}
				synctest.Wait()
				feed := scoresFeed + ", " + setting.FindString(advice)
				if c.follow != nil {
					c.follow(c.origin)
					feed = scoresFeed + c.settings
				}
				if f := find(wantReport(t, feed, c.origin.start())); f.Subject+" "+string(f.Verdict) == c.finding {
					t.Errorf("with the advice: %v", f)
				}
			})
		})
	}
}

func TestCheckConnectsAsTheFeedDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		origin := &scoreboard{id: func(n int) string { return "sesame-4711/" + hashes(n) }, history: 10, onUnknown: "gap"}
		origin.start()
		routes := http.NewServeMux()
		routes.HandleFunc("/login", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"token":"sesame-4711"}`) })
		routes.HandleFunc("/matches/a", func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "Bearer sesame-4711" {
				http.Error(w, "refused "+r.Header.Get("Authorization"), http.StatusUnauthorized)
				return
			}
			origin.ServeHTTP(w, r)
		})
		const template = `template: "http://o/matches/{name}", prefix: live/, `
		const login = `headers: {Authorization: "Bearer {login.token}"}, login: {url: "http://o/%s"}`
		report := wantReport(t, template+fmt.Sprintf(login, "login"), inProcess{routes}, "replay ok", "unknown id ok")
		if text := strings.Join(report.Lines(), "\n"); strings.Contains(text, "sesame") {
			t.Errorf("the report has the token:\n%s", text)
		}
		for feed, want := range map[string]string{
			template + fmt.Sprintf(login, "nowhere"):                   "login: ",
			template + `headers: {Authorization: "Bearer sesame-old"}`: "refused [redacted] [redacted]",
			`template: "http://o/matches/{name}", prefix: other/`:      "-topic other/NAME",
			`url: "http://o/login", topic: t`:                          "content type",
		} {
			if _, err := checkFeed(t, feed, inProcess{routes}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", feed, err, want)
			}
		}
	})
}

func TestCheckTriesEachURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		same, other := &scoreboard{id: hashes, history: 50, onUnknown: "gap"}, &scoreboard{id: timestamps, history: 50}
		same.start()
		other.start()
		routes := http.NewServeMux()
		routes.Handle("/same", same)
		routes.Handle("/other", other)
		const feed = `url: ["http://o/down", "http://o/same", "http://o/same?2", "http://o/other"], topic: t`
		wantReport(t, feed, inProcess{routes}, "replay ok", "url 1 warning", "url 3 ok", "url 4 LOSS")
	})
}

func TestCheckFindsALateReplayOfATemplate(t *testing.T) {
	const template = `template: "http://o/{name}", prefix: live/, event_key: "{match}"`
	const late, warning = 400 * time.Millisecond, "first response warning"
	for name, c := range map[string]struct {
		feed              string
		interval, loading time.Duration
		want              string
	}{
		"late replay":   {template, time.Second, late, warning},
		"late values":   {template, time.Hour, late, warning},
		"prompt replay": {template, time.Second, 20 * time.Millisecond, "replay ok"},
		"prompt values": {template, time.Hour, 0, "current values ok"},
		"no template":   {scoresFeed, time.Second, late, "replay ok"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				origin := &scoreboard{
					id: hashes, history: 50, onUnknown: "gap", sendsValues: true, heartbeat: 15 * time.Second,
					interval: c.interval, loading: c.loading,
				}
				wantReport(t, c.feed, origin.start(), c.want)
				time.Sleep(c.loading) // the origin's last handler returns
			})
		})
	}
}

func TestCheckWarnsOnlyOfAPauseBeforeValues(t *testing.T) {
	const template = `template: "http://o/{name}", prefix: live/, event_key: "{match}"`
	const value = "data: {\"match\":1}\n\n"
	for name, c := range map[string]struct {
		chunks []string // with a pause after each
		warns  bool
	}{
		"greeting":    {[]string{"event: hello\ndata: {}\n\n", value}, true},
		"large value": {[]string{value[:9], value[9:]}, false},
		"live ticker": {[]string{":\n", value, value, value, value}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			origin := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				for _, chunk := range c.chunks {
					io.WriteString(w, chunk)
					time.Sleep(400 * time.Millisecond)
				}
				<-r.Context().Done()
			})
			report, err := checkFeed(t, template, inProcess{origin})
			if err != nil {
				t.Fatal(err)
			}
			if warns := report[len(report)-1].Subject == "first response"; warns != c.warns {
				t.Errorf("%s: warns = %v, want %v", name, warns, c.warns)
			}
			time.Sleep(time.Minute) // the origin's last handler returns
		})
	}
}
