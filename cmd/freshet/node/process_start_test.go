package node

import (
	"log/slog"
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
)

func TestOnlyALoneRelayLogsItsEmptyStart(t *testing.T) {
	for name, change := range map[string]func(*config.Config){
		"lone":    func(*config.Config) {},
		"dev":     func(c *config.Config) { c.Dev = true },
		"history": func(c *config.Config) { c.History.Dir = "data" },
		"cluster": func(c *config.Config) { c.Cluster = memberConfig(t, "a").Cluster },
		"mirror":  func(c *config.Config) { c.Mirror.Of = []string{"https://relay.example"} },
	} {
		c := config.Default()
		change(c)
		var log strings.Builder
		logEmptyStart(slog.New(slog.NewTextHandler(&log, nil)), c)
		if strings.Contains(log.String(), "start empty") != (name == "lone") {
			t.Errorf("%s: the log is %q", name, &log)
		}
	}
}
