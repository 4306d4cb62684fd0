package warnings

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/words"
)

// unexpanded matches a credential that is a reference to a variable, in a form that nothing replaced.
var unexpanded = regexp.MustCompile(`^\$([A-Z_][A-Z0-9_]*|[a-z_]+|\{\w+\}|\(.+\))$`)

// openings describes access settings that allow more than they seem to.
func openings(c *config.Config) []string {
	warnings := slices.Concat(
		guessable("listen.admin_token", c.Listen.AdminToken),
		exceptions("access.public", c.Access.Public),
		exceptions("access.read", c.Access.Read))
	for _, secret := range append([]string{c.Access.Secret}, c.Access.OtherSecrets...) {
		warnings = append(warnings, guessable("access.secret", secret)...)
	}
	reachable := c.Listen.Public != "" && isRemote(c.Listen.Public) || c.Listen.Plain != "" && isRemote(c.Listen.Plain)
	for i, token := range c.Publish.Tokens {
		path := fmt.Sprintf("publish.tokens[%d]", i)
		warnings = append(warnings, guessable(path, token.Token)...)
		warnings = append(warnings, exceptions(path+".topics", token.Topics)...)
		if token.Token == "change-me" && reachable {
			warnings = append(warnings, path+` is the manual's example, and other machines can reach this relay: use what "freshet key" prints`)
		}
	}
	return warnings
}

// guessable describes a credential that was not meant as one.
func guessable(path, value string) []string {
	meansNothing := slices.Contains([]string{"null", "nil", "undefined", "~", "[]"}, strings.ToLower(value))
	switch {
	case unexpanded.MatchString(value):
		return []string{notAVariable(path)}
	case words.IsOn(value), words.IsOff(value), meansNothing:
		return []string{path + ` is not a switch, so its word is a credential that anyone can guess: delete it, or use what "freshet key" prints`}
	}
	return nil
}

// exceptions describes the patterns that begin with "!", which only compress.except understands.
func exceptions(path string, patterns []string) (warnings []string) {
	for i, pattern := range patterns {
		if strings.HasPrefix(pattern, "!") {
			warnings = append(warnings, fmt.Sprintf(
				`%s[%d] excludes nothing, since "!" is part of a topic's name here: list only the topics to allow`, path, i))
		}
	}
	return warnings
}
