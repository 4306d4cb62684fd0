package config

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSyntaxErrorsNameTheCause(t *testing.T) {
	for file, want := range map[string]string{
		"listen:\n\tplain: off\n":                           ":2: not YAML: a tab",
		"listen:\n  plain: off\n\tadmin: off\n":             ":3: not YAML: a tab",
		"```yaml\nretry: 1s\n```\n":                         ":1: not YAML: remove the Markdown",
		"retry: 1s\nstall:\u00a05s\ndrain: 1s\n":            ":2: not YAML: a no-break space",
		"cors: {origins: [*]}":                              ":1: not YAML: an unquoted *",
		"# a: *\ncors:\n  origins:\n    - *.example.com\n":  ":4: not YAML: an unquoted *",
		"publish:\n  tokens: [${X}]\n":                      ":2: not YAML: ${...}",
		"publish:\n  tokens: [\n    \"${A}\",\n    ${B}]\n": ":4: not YAML: ${...}",
		"access: {secret: ${X}}":                            ":1: not YAML: ${...}",
		"access:\n  read: [users/{sub}/*]\n":                ":2: not YAML: a value with { }",
		"feeds:\n  - url: a\n    topic: {league}/all\n":     ":3: not YAML: a value with { }",
		"access:\n  issuer: {a}\n":                          "begins with { needs quotes",
		"listen:\n  plain: [::1]:8080\n":                    ":2: not YAML: an IPv6 address",
		"compress:\n  except: [!scores/*]\n":                "an unquoted !",
		"access:\n  secret: !x9\n":                          ":2: access.secret: an unquoted !",
		"access:\n  secret: &x9\n":                          ":2: access.secret: an unquoted &",
		"access:\n  secret: @x9\n":                          ":2: not YAML: a value that begins with @",
		"access:\n  keys: \"C:\\keys\"\n":                   ":2: not YAML: a backslash",
		"retry: 1s\n# f\xfcr uns\n":                         ":2: not YAML: the file is not UTF-8",
		"retry: 1s\nstall:5s\ndrain: 1s\n":                  ":2: not YAML: write KEY: VALUE",
	} {
		if _, err := loadFile(t, file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}

func TestSpellings(t *testing.T) {
	for written, canonical := range map[string]string{
		"tls: {self_signed: no}":                            "tls: {self_signed: false}",
		"tls: {self_signed: OFF}":                           "tls: {self_signed: false}",
		"{tls: {self_signed: Yes}, listen: {public: ':1'}}": "{tls: {self_signed: true}, listen: {public: ':1'}}",
		"listen: {health: True, http3: No, admin: false}":   "listen: {health: true, http3: off, admin: off}",
		"log: {level: WARNING, format: JSON}":               "log: {level: warn, format: json}",
		"cluster: {role: Edge}":                             "cluster: {role: edge}",
		"history: {dir: no}":                                "history: {dir: off}",
		"limits: {topics: 2_000, subscribers: 2e+06}":       "limits: {topics: 2000, subscribers: 2000000}",
		"retry: \"5s\\r\"":                                  "retry: 5s",
	} {
		got, err := loadFile(t, written)
		want, _ := loadFile(t, canonical)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", written, err, diff)
		}
	}
}

func FuzzParseBytes(f *testing.F) {
	f.Add("1.5MiB")
	f.Add("1_0e+09 k")
	f.Fuzz(func(t *testing.T, text string) {
		size, _ := ParseBytes(text)
		if back, err := ParseBytes(size.String()); back != size || err != nil {
			t.Fatalf("%q is %v, which is read back as %v, %v", text, size, back, err)
		}
	})
}
