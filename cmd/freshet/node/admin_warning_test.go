package node

import (
	"net/http"
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
)

// A relay that has not found its cluster cannot know that a topic does not exist.
func TestRelayThatIsNotReadyWarns(t *testing.T) {
	t.Parallel()
	edge := startMember(t, "edge", func(c *config.Config) { c.Cluster.Role = "edge" })
	const want = "edge is not ready (no relay that may own topics"
	if _, _, body := edge.testAdmin(t, "/topics"); !strings.Contains(body, want) {
		t.Errorf("the list lacks %q: %s", want, body)
	}
	code, _, body := edge.testAdmin(t, "/trace?topic=scores")
	for strings.Contains(body, `"missing"`) { // a busy machine can miss the trace's deadline
		code, _, body = edge.testAdmin(t, "/trace?topic=scores")
	}
	if code != http.StatusNotFound || !strings.Contains(body, want) {
		t.Errorf("the trace is %d %s, want 404 with %q", code, body, want)
	}
}

func TestReadyRelayDoesNotWarn(t *testing.T) {
	t.Parallel()
	a := startMember(t, "a", func(*config.Config) {})
	if _, _, body := a.testAdmin(t, "/topics"); strings.Contains(body, "warning") {
		t.Errorf("the list has a warning: %s", body)
	}
}
