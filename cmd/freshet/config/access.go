package config

import (
	"fmt"
	"strings"

	"freshet/origin/sse"
)

// checkAccess checks who may publish and who may read.
func (l *loader) checkAccess() {
	for i, t := range l.config.Publish.Tokens {
		path := fmt.Sprintf("publish.tokens[%d]", i)
		switch {
		case t.File != "" && t.Token != "":
			l.complain(path, "has a token and a file with tokens: one of them is enough")
		case t.File == "" && !isToken(t.Token):
			l.complain(path, "a token is one or more visible ASCII characters")
		}
		l.checkPatterns(path+".topics", t.Topics)
	}

	a := l.config.Access
	l.checkPatterns("access.public", a.Public)
	for i, p := range a.Read {
		if sse.CheckPattern(strings.ReplaceAll(p, "{sub}", "sub")) != nil {
			l.complain(fmt.Sprintf("access.read[%d]", i), fmt.Sprintf("%q is not a pattern like news/* or users/{sub}/*", p))
		}
	}
	for _, text := range []struct{ key, value string }{
		{secretKey, a.Secret + strings.Join(a.OtherSecrets, "")}, {"access.keys", a.Keys}, {"access.issuer", a.Issuer}, {"access.audience", a.Audience},
	} {
		if strings.ContainsFunc(text.value, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			l.complain(text.key, "has a line break or another control character in it")
		}
	}
	if a.Cookie != "" && (!isToken(a.Cookie) || strings.ContainsAny(a.Cookie, `()<>@,;:\"/[]?={}`)) {
		l.complain("access.cookie", fmt.Sprintf("%q is not the name of a cookie", a.Cookie))
	}
	if a.Ask != "" && !isURL(a.Ask) {
		l.complain("access.ask", fmt.Sprintf("%q is not a URL of the form http(s)://HOST/PATH", withoutSecrets(a.Ask)))
	}

	// A setting without effect is a mistake, since somebody believes that it protects something.
	signed := a.Secret != "" || a.Keys != ""
	if len(a.Public) > 0 && !signed && a.Ask == "" {
		l.complain("access.public", "requires access.secret, access.keys or access.ask: without one of them everybody may read every topic")
	}
	for _, k := range []struct {
		key string
		set bool
	}{
		{"access.issuer", a.Issuer != ""}, {"access.audience", a.Audience != ""}, {"access.cookie", a.Cookie != ""}, {"access.query", a.Query},
		{"access.claim", a.Claim != "" && a.Claim != "freshet"}, {"access.read", len(a.Read) > 0},
	} {
		if k.set && !signed {
			l.complain(k.key, "applies to tokens, which need access.secret or access.keys")
		}
	}
}

func (l *loader) checkPatterns(path string, patterns []string) {
	for i, p := range patterns {
		if err := sse.CheckPattern(p); err != nil {
			l.complain(fmt.Sprintf("%s[%d]", path, i), err.Error())
		}
	}
}

// isToken reports whether text can stand behind "Bearer" (RFC 6750, section 2.1).
func isToken(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' })
}
