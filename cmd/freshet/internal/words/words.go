// Package words has the words that settings take, for the configuration's loader and its schema.
// It also measures misspellings.
package words

import (
	"slices"
	"strings"
)

// Choices are the words of the settings that take one of a few. A key has no index of a list.
var Choices = map[string][]string{
	"cluster.role":          {"any", "hub", "edge"},
	"feeds.format":          {"sse", "json"},
	"feeds.updates":         {"merge", "replace"},
	"log.format":            {"text", "json"},
	"log.level":             {"debug", "info", "warn", "error"},
	"topics.ids":            {"origin", "relay"},
	"topics.rules.ids":      {"origin", "relay"},
	"topics.rules.priority": {"low", "normal", "high"},
}

// The spellings of true and false, in lower case.
var (
	True  = []string{"true", "on", "yes", "y", "1", "enabled"}
	False = []string{"false", "off", "no", "n", "0", "disabled", "none"}
)

// IsOn reports whether text is a spelling of true.
func IsOn(text string) bool { return slices.Contains(True, strings.ToLower(text)) }

// IsOff reports whether text is a spelling of false.
func IsOff(text string) bool { return slices.Contains(False, strings.ToLower(text)) }
