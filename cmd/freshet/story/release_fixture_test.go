package story

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/node"
	"freshet/origin/sse"
	"freshet/relay/access"
)

// fixture returns the directory with files that the release wrote. They never change.
func (r release) fixture() string { return sourceRoot + "/cluster/testdata/" + r.commit }

// An exchange is a request, and the status and first events of its response.
type exchange struct {
	Method, Path, LastID, Token, Body string

	Status    int
	Events    []string // as lineOf prints them, without freshet.open
	Unordered bool     // Events are sorted and have no ids
}

// check makes the request, compares the response, and returns the id of a published event.
func (x exchange) check(t *testing.T, url string) (id string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, x.Method, url+x.Path, strings.NewReader(x.Body))
	if err != nil {
		t.Fatal(err)
	}
	if x.LastID != "" {
		req.Header.Set("Last-Event-ID", x.LastID)
	}
	if x.Token != "" {
		req.Header.Set("Authorization", "Bearer "+x.Token)
	}
	client := http.DefaultClient
	if virtualNetworkOf(t) != nil {
		client = clientFor(t)
	}
	res, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var receipt struct{ ID string }
	if res.StatusCode == http.StatusCreated {
		err = json.NewDecoder(res.Body).Decode(&receipt)
	}
	var got []string
	for reader := sse.NewReader(res.Body); err == nil && len(got) < len(x.Events); {
		var e sse.Event
		switch err = reader.Read(&e); {
		case e.Type == sse.TypeOpen:
		case x.Unordered:
			got = append(got, fmt.Sprintf("%s=%s", e.Type, e.Data))
			slices.Sort(got)
		default:
			got = append(got, lineOf(e))
		}
	}
	if err != nil || res.StatusCode != x.Status || !slices.Equal(got, x.Events) {
		t.Errorf("%s %s after %q: %v\n got %d %q\nwant %d %q", req.Method, x.Path, x.LastID, err, res.StatusCode, got, x.Status, x.Events)
	}
	return receipt.ID
}

// On a history that the release wrote, and with the release's ids, a relay responds as that did.
func TestReleaseHistory(t *testing.T) { forReleases(t, releases, testHistory) }

// afterFixtures is later than every time in the fixtures, except the expiry of their tokens and revocations.
var afterFixtures = time.Date(2040, time.January, 1, 0, 0, 0, 0, time.UTC)

func testHistory(t *testing.T, old release) {
	var exchanges []exchange
	text, _ := os.ReadFile(old.fixture() + "/responses.json")
	if err := json.Unmarshal(text, &exchanges); err != nil {
		t.Fatal(err)
	}
	t.Run("at a fixed date", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) {
			time.Sleep(time.Until(afterFixtures))
			url := serveHistory(t, old)
			for _, x := range exchanges {
				x.check(t, url)
			}
		})
	})
	t.Run("today with real sockets", func(t *testing.T) {
		started := time.Now()
		url := serveHistory(t, old)
		for _, x := range exchanges {
			if x.validFrom(t).Before(started) {
				x.check(t, url)
			}
		}
	})
}

var sinceMember = regexp.MustCompile(`"since":"([^"]+)"`)

// validFrom returns from when a relay gives the response; zero: always. A relay does not report
// a silence at once if its clock says that event_timeout has yet to pass.
func (x exchange) validFrom(t *testing.T) time.Time {
	match := sinceMember.FindStringSubmatch(strings.Join(x.Events, "\n"))
	if match == nil {
		return time.Time{}
	}
	since, err := time.Parse(time.RFC3339, match[1])
	if err != nil {
		t.Fatal(err)
	}
	return since.Add(time.Minute) // longer than any fixture's event_timeout
}

// serveHistory runs a relay on a copy of the release's history until the test ends.
func serveHistory(t *testing.T, old release) (url string) {
	c, err := config.Load(config.Layers{File: old.fixture() + "/relay.yaml", Environ: []string{
		"FRESHET_LISTEN_PLAIN=127.0.0.1:0", "FRESHET_LISTEN_ADMIN=127.0.0.1:0", "FRESHET_DRAIN=100ms", "FRESHET_HISTORY_DIR=" + t.TempDir(),
	}})
	if err != nil {
		t.Fatal(err)
	}
	const century = 100 * 365 * 24 * time.Hour // more than a file may set: the fixture must not expire
	c.Topics.Age, c.Topics.Ended, c.Topics.Forget = century, century, century
	c.Topics.ForgetKeys = century
	if err := os.CopyFS(c.History.Dir, os.DirFS(old.fixture()+"/history")); err != nil {
		t.Fatal(err)
	}
	options := node.Options{Log: slog.New(slog.DiscardHandler)}
	var virtual *virtualHost
	if network := virtualNetworkOf(t); network != nil {
		virtual = &virtualHost{Host: network.Host("relay"), feedClient: clientFor(t)}
		options.Network = virtual
		c.Listen.Plain, c.Listen.Admin = "", ""
	}
	relay, err := node.Open(c, options)
	if err != nil {
		t.Fatal(err)
	}
	url, adminURL := relay.URL(), relay.AdminURL()
	if virtual != nil {
		var stop func()
		url, adminURL, stop = virtual.serve(t)
		t.Cleanup(stop)
	}
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	eventually(t, "the relay is ready", func() (string, bool) {
		return "not yet", adminView{t: t, admin: adminURL}.count("freshet_relay_ready") == 1
	})
	if virtual != nil {
		synctest.Wait() // only real listeners hold requests back until the feeds' outages are restored
	}
	return url
}

func TestReleaseConfiguration(t *testing.T) { forReleases(t, releases, testConfiguration) }

func testConfiguration(t *testing.T, old release) {
	c, err := config.Load(config.Layers{File: old.fixture() + "/reference.yaml"})
	if err == nil {
		err = node.Check(c)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, want := c.SharedSum(), uint64(0x92977eb4cd876dd5); got != want {
		t.Errorf("SharedSum is %#x, and %#x in the release: a mixed cluster would report different settings", got, want)
	}
}

// An acknowledged revocation survives a crash, however long it lasts.
func TestRevocationBeforeCrash(t *testing.T) {
	t.Parallel()
	flags := []string{"-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "history.dir=" + t.TempDir(),
		"-set", "history.flush=1m", "-set", "publish.tokens=leaked"}
	r := startProgram(t, flags...)
	exchange{Method: "POST", Path: "/revoke?for=36500d&token=" + access.TokenID("leaked"), Status: http.StatusNoContent}.check(t, r.URL("admin"))
	if err := r.Kill(); err != nil {
		t.Fatal(err)
	}
	exchange{Method: "POST", Path: "/events/x", Token: "leaked", Status: http.StatusForbidden}.check(t, startProgram(t, flags...).URL("plain"))
}
