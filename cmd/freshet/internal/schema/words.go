package schema

import (
	"slices"
	"strings"
	"unicode"
)

// choices are the words of the settings that take one of a few.
var choices = map[string][]string{
	"cluster.role":          {"any", "hub", "edge"},
	"feeds.format":          {"sse", "json"},
	"feeds.updates":         {"merge", "replace"},
	"log.format":            {"text", "json"},
	"log.level":             {"debug", "info", "warn", "error"},
	"topics.ids":            {"origin", "relay"},
	"topics.rules.ids":      {"origin", "relay"},
	"topics.rules.priority": {"low", "normal", "high"},
}

// switchWords are the spellings of true and false.
var switchWords = strings.Fields("true on yes y 1 enabled false off no n 0 disabled none")

// oneOf allows one of the words or their aliases, or "". An enum would refuse capitals and a ${VARIABLE}.
func oneOf(words []string, aliases ...string) *node {
	word := written(anyCase(slices.Concat(words, aliases)) + "|")
	word.Examples = words
	return word
}

// anyCase returns a pattern for the words in any case. A JSON Schema's patterns have no flags.
func anyCase(words []string) string {
	var pattern strings.Builder
	for _, letter := range strings.Join(words, "|") {
		if unicode.IsLetter(letter) {
			pattern.WriteString("[" + string(letter) + string(unicode.ToUpper(letter)) + "]")
		} else {
			pattern.WriteRune(letter)
		}
	}
	return pattern.String()
}
