package node

import (
	"cmp"
	"log/slog"
	"strings"

	"freshet/cmd/freshet/config"
)

// logAccess logs who may read and who may publish. It names settings, never their secret values.
func logAccess(log *slog.Logger, c *config.Config) {
	var readers, publishers []string
	if c.Dev {
		publishers = append(publishers, "anyone on this machine")
	}
	if len(c.Publish.Tokens) > 0 {
		publishers = append(publishers, "publish.tokens")
	}
	if len(c.Access.Public) > 0 {
		readers = append(readers, "anyone for "+strings.Join(c.Access.Public, ", "))
	}
	for _, signer := range []struct{ key, value string }{{"access.secret", c.Access.Secret}, {"access.keys", c.Access.Keys}} {
		if signer.value != "" {
			tokens := "tokens verified by " + signer.key
			readers, publishers = append(readers, tokens), append(publishers, tokens)
		}
	}
	if len(c.Access.Read) > 0 {
		readers = append(readers, "any valid token for "+strings.Join(c.Access.Read, ", "))
	}
	if c.Access.Ask != "" {
		readers = append(readers, "clients that access.ask allows")
	}
	if c.Mirror.On() {
		publishers = nil
	}
	log.Info("access configured",
		"read", cmp.Or(strings.Join(readers, "; "), "anyone: all topics are public"),
		"publish", cmp.Or(strings.Join(publishers, "; "), "nobody"))
}
