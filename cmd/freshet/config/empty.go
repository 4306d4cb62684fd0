package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// restrictions are the settings that turn an access check off when they are empty. An empty variable
// is usually a secret that failed to load, so it must not empty one of them.
var restrictions = []string{"access.secret", "access.keys", "access.ask", "access.issuer", "access.audience", "listen.admin_token"}

// grantPath matches the settings that grant access to a topic pattern.
var grantPath = regexp.MustCompile(`^(publish\.tokens\[\d+\]\.topics|access\.public|access\.read)\[\d+\]$`)

// noteEmptyReference records a ${NAME} without a fallback whose emptiness widens access: it leaves
// a restriction empty, or drops the prefix of a pattern.
func (d *document) noteEmptyReference(path, written, expanded string) {
	for _, match := range reference.FindAllStringSubmatch(written, -1) {
		name, fallback := match[1], match[2]
		if value, _ := Lookup(d.variables, name); name == "" || fallback != "" || !isBlank(value) {
			continue
		}
		switch {
		case slices.Contains(restrictions, path) && isBlank(expanded):
			d.emptied[path] = fmt.Sprintf("the environment variable %s is empty, which would turn this check off: set it, or write ${%[1]s:-} to allow that", name)
		case strings.HasPrefix(path, secretKey+"[") && isBlank(expanded):
			d.emptied[path] = fmt.Sprintf("the environment variable %s is empty, which would drop this secret: set it, or write ${%[1]s:-} to allow that", name)
		case grantPath.MatchString(path) && (isBlank(expanded) || strings.HasSuffix(written, match[0]+"*")):
			d.emptied[path] = fmt.Sprintf("the environment variable %s is empty, which would widen this pattern: set it", name)
		}
	}
}

// emptiesRestriction reports whether setting k to text drops a restriction that the file asks for.
func (l *loader) emptiesRestriction(k key, text string) bool {
	return slices.Contains(restrictions, k.path) && isBlank(text) && (k.value.String() != "" || l.emptied[k.path] != "")
}

// forgetEmptied is called when a later layer replaces the setting at path.
func (l *loader) forgetEmptied(path string) {
	maps.DeleteFunc(l.emptied, func(p, _ string) bool { return p == path || strings.HasPrefix(p, path+"[") })
}

func (l *loader) checkEmptied() {
	for _, path := range slices.Sorted(maps.Keys(l.emptied)) {
		l.complain(path, l.emptied[path])
	}
}

func isBlank(text string) bool { return strings.TrimSpace(text) == "" }
