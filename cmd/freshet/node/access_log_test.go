package node

import (
	"log/slog"
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
)

func TestLogAccess(t *testing.T) {
	for want, c := range map[string]config.Config{
		`read="anyone: all topics are public" publish=nobody`: {},
		`publish="anyone on this machine"`:                    {Dev: true},
		`read="anyone for news; tokens verified by access.secret" publish="publish.tokens; tokens verified by access.secret"`: {
			Access:  config.Access{Secret: "hidden", Public: []string{"news"}},
			Publish: config.Publish{Tokens: []config.Token{{Token: "hidden"}}},
		},
		`read="clients that access.ask allows" publish=nobody`: {Access: config.Access{Ask: "https://app.example/?key=hidden"}},
	} {
		var out strings.Builder
		logAccess(slog.New(slog.NewTextHandler(&out, nil)), &c)
		if got := out.String(); !strings.Contains(got, want) || strings.Contains(got, "hidden") {
			t.Errorf("logged %s, want %s", got, want)
		}
	}
}
