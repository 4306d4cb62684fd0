package conform

import (
	"flag"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/internal/rig"
)

var builtApps = flag.String("apps", "", "the clients in relay/apps that make clients has built, separated by spaces")

const checkout = "../../../.."

// An app is a client in relay/apps.
type app struct{ language, guide, file string }

var apps = []app{
	{"java", "android.md", "Watchlist.java"},
	{"dart", "flutter.md", "watchlist.dart"},
	{"swift", "ios.md", "main.swift"},
}

// eachApp runs a test for each client that has been built.
func eachApp(t *testing.T, test func(*testing.T, app)) {
	for _, a := range apps {
		t.Run(a.language, func(t *testing.T) {
			if !slices.Contains(strings.Fields(*builtApps), a.language) {
				t.Skip("make clients runs this")
			}
			test(t, a)
		})
	}
}

func (a app) toolchain(t *testing.T, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(t.Context(), filepath.Join(checkout, "relay/apps/toolchains", a.language), arguments...)
	command.Stderr = t.Output()
	return command
}

// watchlist returns the first program of the guide.
func (a app) watchlist(t *testing.T) string {
	t.Helper()
	guide, err := os.ReadFile(filepath.Join(checkout, "docs/guides", a.guide))
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```" + a.language + "\n(.*?)```").FindSubmatch(guide)
	if block == nil {
		t.Fatalf("%s has no block in %s", a.guide, a.language)
	}
	return string(block[1])
}

// appScenarios check what these clients promise beyond the rules.
var appScenarios = []scenario{
	{name: "apps/keys-after-the-end", play: func(s *stage) {
		s.followKeys(rig.Settings{})
		s.end(quotes)
		s.hasStatus("end", ended)
		s.setKeys("c")
		s.showsMarked("a key that it added after the end", ended, screen{Values: values{"c": "3"}})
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
	{name: "apps/large-snapshot", play: playLargeSnapshot},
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

// It must not be parallel, since it changes the list of scenarios.
func TestAppsPass(t *testing.T) {
	usual := scenarios
	scenarios = slices.Concat(usual, appScenarios)
	defer func() { scenarios = usual }()
	eachApp(t, func(t *testing.T, a app) {
		if skipped := passes(t, a.toolchain(t, "adapter")); skipped > 0 {
			t.Errorf("%d scenarios were skipped", skipped)
		}
	})
}

func TestAppsWatchlists(t *testing.T) {
	eachApp(t, func(t *testing.T, a app) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		relay, err := rig.StartRelay(rig.Loopback, rig.Settings{})
		must(err)
		defer relay.Stop()
		put := func(symbol, price string) {
			must(relay.Publish(rig.Item{Topic: quotes, Key: symbol, Data: price}))
		}
		put("AAPL", "231.10")
		put("MSFT", "428.50")
		put("NVDA", "140.25")

		file := filepath.Join(t.TempDir(), a.file)
		must(os.WriteFile(file, []byte(strings.ReplaceAll(a.watchlist(t), "127.0.0.1:8080", relay.Address)), 0o600))
		screen := child.NewTranscript()
		program := a.toolchain(t, "run", file)
		program.Stdout = screen
		keyboard, err := program.StdinPipe()
		must(err)
		must(program.Start())
		t.Cleanup(func() { _ = program.Wait() }) // the end of the test's context kills it
		shows := func(line string) {
			t.Helper()
			must(screen.Await("(?m)^"+regexp.QuoteMeta(line)+"\n\\z", 2*time.Minute))
		}

		shows("AAPL 231.10, MSFT 428.50")
		put("AAPL", "231.20")
		shows("AAPL 231.20, MSFT 428.50")
		_, err = io.WriteString(keyboard, "\n")
		must(err)
		shows("AAPL 231.20, NVDA 140.25")
		relay.Drain()
		shows("AAPL 231.20, NVDA 140.25 (stale)")
	})
}
