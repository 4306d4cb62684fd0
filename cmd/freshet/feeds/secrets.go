package feeds

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"freshet/cmd/freshet/config"
)

// The relay never prints what a feed sends. But providers echo it, above all in errors, and nothing
// marks which part is secret.

var (
	credentialName = regexp.MustCompile(`(?i)auth|login|key|token|secret|pass|sig|credential|cookie|jwt`)
	namedValue     = regexp.MustCompile(`([\w.-]+)"?\s*[:=]\s*"?((?:Bearer |Basic )?[^\s"&,;{}\[\]]+)`)
	word           = regexp.MustCompile(`[^\s"'&?=,;:@{}\[\]]+`)
)

// secrets has texts of a feed's URLs, headers, send and login.
type secrets struct {
	credentials []string // what looks like a credential
	others      []string // all other words, such as the symbols that the feed subscribes to
}

// secretsOf also takes the value of a variable in environ for a credential, if the feed sends it.
func secretsOf(c config.Feed, environ []string) (s secrets) {
	s.credentials = []string{c.Password, c.Token}
	var sent []string
	for _, address := range append(slices.Clone(c.URL), c.Template, c.Login.URL, c.SnapshotURL) {
		u, err := url.Parse(address)
		if err != nil {
			continue
		}
		password, _ := u.User.Password()
		query, _ := url.QueryUnescape(u.RawQuery)
		s.credentials = append(s.credentials, cmp.Or(password, u.User.Username()))
		sent = append(sent, u.RawQuery, query)
		for segment := range strings.SplitSeq(u.Path, "/") {
			if len(segment) >= 12 { // some providers put the key there
				sent = append(sent, segment)
			}
		}
	}
	for _, headers := range []map[string]string{c.Headers, c.Login.Headers} {
		for name, value := range headers {
			sent = append(sent, name+": "+value)
		}
	}
	form, _ := url.QueryUnescape(c.Login.Body)
	sent = append(sent, c.Login.Body, form)
	for _, step := range c.Send {
		sent = append(sent, step.Text)
		if step.Every == 0 && len(step.Text) >= 12 {
			s.credentials = append(s.credentials, step.Text)
		}
	}
	for _, text := range sent {
		s.add(text)
	}
	for _, text := range append(sent, c.Transform, c.Demand.Subscribe, c.Demand.Unsubscribe) { // a program's other words would hide its errors
		for _, variable := range environ {
			if _, value, _ := strings.Cut(variable, "="); len(value) >= 8 && strings.Contains(text, value) {
				s.credentials = append(s.credentials, value)
			}
		}
	}
	return s
}

func (s *secrets) add(text string) {
	words, named := word.FindAllString(text, -1), false
	for _, match := range namedValue.FindAllStringSubmatch(text, -1) {
		name, value := match[1], match[2]
		words = slices.DeleteFunc(words, func(w string) bool { return w == name })
		if credentialName.MatchString(name) {
			s.credentials, named = append(s.credentials, value[strings.LastIndexByte(value, ' ')+1:]), true
		}
	}
	words = slices.DeleteFunc(words, func(w string) bool { return len(w) < 6 })
	if !named && credentialName.MatchString(text) { // as in {"action":"auth","params":"..."}
		s.credentials = append(s.credentials, words...)
	} else {
		s.others = append(s.others, words...)
	}
}

// inErrors returns a function that redacts everything that may be secret.
func (s secrets) inErrors() func(string) string {
	return redactor(slices.Concat(s.credentials, s.others))
}

// inEvents returns a function that redacts credentials, and leaves symbols readable.
func (s secrets) inEvents() func(string) string { return redactor(slices.Clone(s.credentials)) }

func redactor(texts []string) func(string) string {
	slices.SortFunc(texts, func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, text := range texts {
		if len(text) >= 4 {
			pairs = append(pairs, text, "[redacted]")
		}
	}
	return strings.NewReplacer(pairs...).Replace
}
