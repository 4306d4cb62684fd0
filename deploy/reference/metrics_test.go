package reference

import (
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"freshet/deploy/internal/stage"
)

func TestEveryMetricIsListed(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{}
	for section := range strings.SplitSeq(string(page), "\n## `") {
		prefix, table, _ := strings.Cut(section, "`")
		for _, m := range regexp.MustCompile("`(\\w+)").FindAllStringSubmatch(table, -1) {
			listed[prefix+m[1]] = true
		}
	}
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	origin := stage.Relay(t, "-plain", "127.0.0.1:0", "-admin", "off")
	relay := stage.Relay(t, "-plain", "off", "-admin", "127.0.0.1:0", "-public", "127.0.0.1:0", "-self-signed", "-feed", origin.URL("plain")+"/events/a=b",
		"-set", "cluster.gossip=127.0.0.1:0", "-set", "cluster.links=127.0.0.1:0", "-set", "history.dir="+t.TempDir())
	response, err := http.Get(relay.URL("admin") + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	names := regexp.MustCompile(`# TYPE (freshet_\w+)`).FindAllSubmatch(text, -1)
	if len(names) < 90 {
		t.Errorf("the relay has only %d metrics", len(names))
	}
	for _, name := range names {
		if !listed[string(name[1])] {
			t.Errorf("the manual does not list %s", name[1])
		}
	}
}
