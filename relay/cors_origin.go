package relay

import (
	"net/url"
	"regexp"
	"strings"

	"golang.org/x/net/idna"
)

// normalizeOrigin writes a valid origin as browsers send it (RFC 6454, section 6.2): in lower case
// and Punycode, without a default port or a trailing slash.
func normalizeOrigin(origin string) string {
	u, err := url.Parse(origin)
	if err != nil {
		return origin
	}
	host, port := strings.ToLower(u.Hostname()), u.Port()
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	} else if ascii, err := idna.ToASCII(host); err == nil {
		host = ascii
	}
	if port != "" && port != map[string]string{"http": "80", "https": "443"}[u.Scheme] {
		host += ":" + port
	}
	return u.Scheme + "://" + host
}

// wildcardOrigin has one * in the first label of a host below a named domain. Matching pages may send
// cookies, so https://*, https://*.com and https://*example.com do not qualify.
var wildcardOrigin = regexp.MustCompile(`^[^*]+://[^*.]*\*[^*.]*\.([^*.]+\.[^*]+|localhost(:\d+)?)$`)

// compileOrigin returns the matcher of a normalized origin with a wildcard, or nil if it is too broad.
// A * that is a whole label matches subdomains at any depth; otherwise it stays within its label.
func compileOrigin(origin string) *regexp.Regexp {
	if !wildcardOrigin.MatchString(origin) {
		return nil
	}
	wildcard := `[a-z0-9_-]+`
	if strings.Contains(origin, "://*.") {
		wildcard += `(\.[a-z0-9_-]+)*`
	}
	matcher, _ := regexp.Compile("^" + strings.Replace(regexp.QuoteMeta(origin), `\*`, wildcard, 1) + "$")
	return matcher
}
