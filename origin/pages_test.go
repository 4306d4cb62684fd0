package origin

import (
	"net/http"
	"strings"
	"testing"
)

func TestNextLink(t *testing.T) {
	for lines, want := range map[string]string{
		`</2>; rel="next"`:        "/2",
		`</2?a=1,2;b>;REL = Next`: "/2?a=1,2;b",
		`</0>; rel=prev, </2>; title="a, <b>"; rel="last next"`: "/2",
		"</0>; rel=prev\n</2>; rel=next":                        "/2",
		`</0>; title="\"; rel=next"; rel=prev`:                  "",
		`</0;rel=next>; rel="next-archive"`:                     "",
		``:                                                      "",
	} {
		if got, found := nextLink(http.Header{"Link": strings.Split(lines, "\n")}); got != want || found != (want != "") {
			t.Errorf("%s: got %q and %t, want %q", lines, got, found, want)
		}
	}
}

func FuzzNextLink(f *testing.F) {
	f.Add(`</0>; title="a\"", </2>; rel=next`)
	f.Fuzz(func(t *testing.T, line string) {
		if target, _ := nextLink(http.Header{"Link": {line}}); target != "" && !strings.Contains(line, "<"+target+">") {
			t.Errorf("%q is no target in %q", target, line)
		}
		if target, _ := nextLink(http.Header{"Link": {"</2>; rel=next", line}}); target != "/2" {
			t.Errorf("%q hides the link before it", line)
		}
	})
}
