package config

import (
	"strings"
	"testing"
)

func TestRuleMistakes(t *testing.T) {
	for rule, want := range map[string]string{
		"{age: 1h}":                         ":3: topics.rules[0].match: is missing",
		"{match: chat*}":                    `topics.rules[0].match: "chat*" is not a pattern`,
		"{match: a, events: 0}":             "topics.rules[0].events: 0 is not between 1 and 262144",
		"{match: a, bytes: 1GiB}":           "topics.rules[0].bytes: 1GiB is not between 1KiB and 256MiB",
		"{match: a, age: 30}":               `topics.rules[0].age: "30" has no unit`,
		"{match: a, compress_window: 1MiB}": "topics.rules[0].compress_window: 1MiB is not between 512 and 32KiB",
		"{match: a, priority: urgent}":      `"urgent" is not one of low, normal, high`,
		"{match: a, ids: both}":             `"both" is not one of origin, relay`,
		"{match: a, linger: 1s}":            "topics.rules[0].linger: ",
		`{match: a, version: {v}}`:          "needs quotes",
		`{match: a, version_for: 1m}`:       "topics.rules[0].version_for: needs version",
		`{match: a, version_for: 0s}`:       "topics.rules[0].version_for: 0s is not between 1s and",
		"chat/*":                            "topics.rules[0]: must be a mapping",
		strings.Repeat("{match: a},", 1001): "has 1001 rules, at most 1000",
	} {
		_, err := loadFile(t, "history: {dir: data}\ntopics:\n  rules: ["+rule+"]\n")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v, want %s", rule, err, want)
		}
	}
}

func TestRelaysCompareRules(t *testing.T) {
	sum := func(file string, environ ...string) uint64 {
		c, err := loadFile(t, file, environ...)
		if err != nil {
			t.Fatal(err)
		}
		return c.SharedSum()
	}
	month := sum("topics: {rules: [{match: chat/*, age: 30d, priority: High}]}")
	if month != sum("", "FRESHET_TOPICS_RULES=[{priority: high, age: 720h, match: chat/*}]") {
		t.Error("two spellings of a rule differ")
	}
	if month == sum("topics: {rules: [{match: chat/*, age: 31d, priority: high}]}") {
		t.Error("different rules have one sum")
	}
	if sum("topics: {rules: [], ids: origin}") != sum("") {
		t.Error("the defaults change the sum")
	}
}

func FuzzParseRules(f *testing.F) {
	f.Add("[{match: chat/*, age: 30d, keys: 0}, ~]")
	f.Fuzz(func(t *testing.T, text string) {
		if rules, err := parseRules(text); rules != nil && (err != nil || len(*rules) == 0) {
			t.Errorf("%q gives %v, %v", text, rules, err)
		}
	})
}
