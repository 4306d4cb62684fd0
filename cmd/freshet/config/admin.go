package config

import (
	"fmt"
	"strings"
)

const minAdminToken = 16 // characters

// AdminIsExposed reports whether other machines may reach the admin listener without a token.
func (c Listen) AdminIsExposed() bool { return c.AdminToken == "" && !isLocal(c.Admin) }

func (l *loader) checkAdminToken() {
	token := strings.TrimSpace(l.config.Listen.AdminToken) // a secret from a file ends in a newline
	l.config.Listen.AdminToken = token
	switch {
	case token != "" && !isToken(token):
		l.complain("listen.admin_token", "may have only printable ASCII characters, and no spaces")
	case token != "" && len(token) < minAdminToken:
		l.complain("listen.admin_token", fmt.Sprintf(`has %d characters, fewer than %d; "freshet key" prints a suitable one`, len(token), minAdminToken))
	}
}
