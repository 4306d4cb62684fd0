package node

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
)

var positionID = regexp.MustCompile(`"id":"\w+-(\d+)"`)

// wantResponse posts a body, and compares the status and the response. Of an id, want has only the sequence.
func (n *Node) wantResponse(t *testing.T, path, body, want string) {
	t.Helper()
	media := "application/json"
	if strings.HasPrefix(body, "key:") {
		media = "text/event-stream"
	}
	resp, err := http.Post(n.URL()+path, media, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	if got := resp.Status[:4] + positionID.ReplaceAllString(string(text), `"id":$1`); !strings.Contains(got, want) {
		t.Errorf("%s %s:\n got %swant %s", path, body, got, want)
	}
}

func TestResponsesToOutdatedEvents(t *testing.T) {
	t.Parallel()
	n := startMember(t, "a", func(c *config.Config) { c.Topics.Rules = &config.Rules{{Match: "t", Version: "{v}"}} })
	for _, c := range []struct{ path, body, want string }{
		{"/events/t?key=k", "{\n\"v\":5}", `201 {"topic":"t","id":1,"count":1}`},
		{"/events/t?key=k", `{"v":4}`, `201 {"topic":"t","id":1,"count":1,"outdated":true}`},
		{"/events/t?key=k&id=x", `{"v":4}`, `201 {"topic":"t","id":1,"count":1,"outdated":true}`},
		{"/events/t?key=k&id=x", `{"v":4}`, `200 {"topic":"t","id":1,"count":1,"duplicate":true,"outdated":true}`},
		{"/events/t?key=k&id=x", `{"v":6}`, `"status":409`},
		{"/events", `{"topic":["t","u"],"key":"k","data":{"v":3}}`,
			`201 {"count":2,"results":[{"topic":"t","id":1,"outdated":true},{"topic":"u","id":1}]}`},
		{"/events", `{"topic":"t","key":"k","data":{"v":3}} {"topic":"t","id":"x","data":1}`,
			`"results":[{"item":1,"topic":"t","id":1,"outdated":true}]`},
		{"/events/t", "key: k\ndata: {\"v\":1}\n\nkey: k\ndata: {\"v\":2}\n\n", `201 {"topic":"t","id":1,"count":2}`},
		{"/events?snapshot=true", `{"topic":"t","key":"k","data":{"v":3}}`, `200 {"count":0,`},
		{"/events/t?key=j", `text`, `201 {"topic":"t","id":2,"count":1}`},
		{"/events/t?key=k&end=true", `{"v":4}`, `201 {"topic":"t","id":2,"count":1,"outdated":true}`},
		{"/events/t?key=k", `{"v":4}`, `"status":410`},
	} {
		n.wantResponse(t, c.path, c.body, c.want)
	}
	_, _, metrics := n.testAdmin(t, "/metrics")
	for _, line := range []string{"freshet_relay_outdated_events_total 8", "freshet_relay_unversioned_events_total 1"} {
		if !strings.Contains(metrics, line+"\n") {
			t.Errorf("the metrics lack %s", line)
		}
	}
}

func TestViewIgnoresVersions(t *testing.T) {
	t.Parallel()
	n := startMember(t, "a", func(c *config.Config) {
		c.Topics.Rules = &config.Rules{{Match: "out", Version: "{v}"}}
		c.Views = []config.View{{Match: "in", Topic: "out"}}
	})
	for i, data := range []string{`{"v":5}`, `{"v":4}`} {
		n.testPublish(t, "in?key=k", data)
		if got := n.testRead(t, "out", i+1); len(got) != i+1 || got[i] != data {
			t.Fatalf("the output has %q, want %s last", got, data)
		}
	}
}

func TestVersionFor(t *testing.T) {
	rules := topicRules(config.Topics{Rules: &config.Rules{
		{Match: "usual", Version: "{v}"},
		{Match: "long", Version: "{v}", VersionFor: new(time.Hour)},
	}})
	for topic, want := range map[string]time.Duration{"usual": 2 * time.Minute, "long": time.Hour, "other": 0} {
		if got := rules.For(topic); got.VersionFor != want || (got.Version == nil) != (want == 0) {
			t.Errorf("%s: %+v, want a protection of %v", topic, got, want)
		}
	}
}

func TestTraceMentionsDrops(t *testing.T) {
	t.Parallel()
	n := startMember(t, "a", func(c *config.Config) { c.Topics.Rules = &config.Rules{{Match: "t", Version: "{v}"}} })
	for topic, want := range map[string]bool{"t": true, "other": false} {
		n.testPublish(t, topic+"?key=k&remove=true", `{"v":5}`)
		if _, _, got := n.testAdmin(t, "/trace?key=k&topic="+topic); strings.Contains(got, "lower version") != want {
			t.Errorf("the trace of %s is %s", topic, got)
		}
	}
}

func TestVersionMistakes(t *testing.T) {
	t.Parallel()
	r := &reloader{node: startMember(t, "a", nil).Node, level: new(slog.LevelVar), current: config.Default()}
	for version, want := range map[string]string{
		"v":       `"v" is not one placeholder`,
		"{a}-{b}": `"{a}-{b}" is not one placeholder`,
		"{*}":     `"{*}" is not one placeholder`,
		"{a[0]}":  `the path "a[0]" has '['`,
	} {
		c := memberConfig(t, "b")
		c.Topics.Rules = &config.Rules{{Match: "t", Version: version}}
		_, atStart := Open(c, Options{Log: slog.New(slog.DiscardHandler)})
		r.layers.Environ = []string{fmt.Sprintf("FRESHET_TOPICS_RULES=[{match: t, version: %q}]", version)}
		_, atReload := r.reload()
		for when, err := range map[string]error{"check": Check(c), "start": atStart, "reload": atReload} {
			if err == nil || !strings.Contains(err.Error(), "topics.rules[0].version: "+want) {
				t.Errorf("%s: %v, want %s", when, err, want)
			}
		}
	}
}
