package story

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The manual advises liveness events, so the programs of its lists must leave their rows alone.
func TestListsOfTheReferenceSkipLivenessEvents(t *testing.T) {
	t.Parallel()
	for _, page := range []string{"views.md", "configuration.md"} {
		program := regexp.MustCompile(`transform: '.*key: \$topic.*?}'`).FindString(readDoc(t, "reference/"+page))
		config := filepath.Join(t.TempDir(), "relay.yaml")
		if err := os.WriteFile(config, []byte("views: [{match: matches/*, topic: list, "+program+"}]"), 0o600); err != nil {
			t.Fatal(err)
		}
		events := startRelay(t, "-config", config, "-plain", "127.0.0.1:0").URL("plain") + "/events/"
		request(t, "POST", events+"matches/1?key=summary", `{"home":"Leeds"}`)
		logUpTo(t, events+"list", "Leeds")
		request(t, "POST", events+"matches/1?event=liveness", "{}")
		request(t, "POST", events+"matches/1?key=summary", `{"home":"Hull"}`)
		if log := logUpTo(t, events+"list", "Hull"); len(log) != 2 {
			t.Errorf("%s: the list has the events %q, want only the two summaries", page, log)
		}
	}
}

// logUpTo waits until a topic's last event contains a text, and returns its log.
func logUpTo(t *testing.T, url, text string) []struct{ Data string } {
	t.Helper()
	var page struct{ Events []struct{ Data string } }
	eventually(t, url+" ends with "+text, func() (string, bool) {
		response, err := http.Get(url + "?from=oldest&format=json")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if err := json.NewDecoder(response.Body).Decode(&page); err != nil {
			t.Fatal(err)
		}
		count := len(page.Events)
		return fmt.Sprint(page.Events), count > 0 && strings.Contains(page.Events[count-1].Data, text)
	})
	return page.Events
}
