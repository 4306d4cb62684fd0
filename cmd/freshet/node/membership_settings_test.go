package node

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
)

func TestClusterNamesTheSettingsThatDiffer(t *testing.T) {
	t.Parallel()
	a := startMember(t, "a", func(c *config.Config) { c.Topics.Keys, c.Topics.Events = 5000, 77 })
	startMember(t, "b", func(c *config.Config) {
		a.invites(t)(c)
		c.Topics.Events, c.Limits.EventBytes, c.Limits.Connections = 77, 1<<10, 50
	})
	var shown struct {
		Keys map[string][]string `json:"other_settings_keys"`
	}
	for deadline := time.Now().Add(time.Minute); shown.Keys == nil && time.Now().Before(deadline); {
		_, _, body := a.testAdmin(t, "/cluster")
		if err := json.Unmarshal([]byte(body), &shown); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"limits.event_bytes", "topics.keys"}; !slices.Equal(shown.Keys["b"], want) {
		t.Errorf("b differs in %v, want %v", shown.Keys["b"], want)
	}
}

func TestFeedsDifferExceptAtAnEdge(t *testing.T) {
	with, without, edge := config.Default(), config.Default(), config.Default()
	with.Feeds = []config.Feed{{Topic: "scores"}}
	edge.Cluster.Role = "edge"
	if got := sumSettings(with).differences(sumSettings(without)); !slices.Equal(got, []string{"feeds"}) {
		t.Errorf("two hubs differ in %v, want feeds", got)
	}
	if got := sumSettings(with).differences(sumSettings(edge)); len(got) > 0 {
		t.Errorf("a hub and an edge differ in %v, want nothing", got)
	}
}
