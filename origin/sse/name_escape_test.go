package sse

import (
	"net/url"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// confusableTopics draws from few pieces, so that near misses are frequent.
var confusableTopics = rapid.Custom(func(t *rapid.T) string {
	pieces := []string{"feed", ":", ";", "~3A", "%3A", "/", "a", "A", "\u00fc", "u\u0308", "+", "&", "|", "*", "."}
	return strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 1, 3).Draw(t, "pieces"), "")
})

func TestNoTwoNamesShareALogOrAPermission(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var names []string
		for _, name := range rapid.SliceOfN(confusableTopics, 40, 40).Draw(t, "names") {
			if ValidTopic(name) {
				names = append(names, name)
			}
		}
		for _, a := range names {
			if log := LogName(a); strings.Contains(log, ":") || TopicOfLog(log) != a || PlainTopic(a) && log != a {
				t.Fatalf("%q has the log %q", a, log)
			}
			u, err := url.Parse("/" + EscapeTopic(a) + "?topic=" + EscapeTopic(a))
			if err != nil || u.Path != "/"+a || u.Query().Get("topic") != a {
				t.Fatalf("%q comes back from a URL as %v, %v", a, u, err)
			}
			for _, b := range names {
				if (LogName(a) == LogName(b)) != (a == b) {
					t.Fatalf("%q and %q share a log", a, b)
				}
				if Matches(a, b) != (a == b) || Matches(a+"/*", b) != strings.HasPrefix(b, a+"/") {
					t.Fatalf("%q and %q share a permission", a, b)
				}
			}
		}
	})
}
