package trace

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// A mention is weak evidence. A heartbeat may list every symbol, and a program may build a key that no
// message spells. This file has what tells such messages apart.

// stringsOf yields the JSON strings of a text, still escaped, and whether each is a field's name.
func stringsOf(text string) iter.Seq2[string, bool] {
	return func(yield func(s string, isField bool) bool) {
		start := -1
		for i := 0; i < len(text); i++ {
			switch {
			case text[i] == '\\':
				i++
			case text[i] != '"':
			case start < 0:
				start = i + 1
			default:
				if !yield(text[start:i], strings.HasPrefix(text[i+1:], ":")) {
					return
				}
				start = -1
			}
		}
	}
}

// kindOf returns what messages of one kind have in common: their field names, or else all but their numbers.
func kindOf(text string) string {
	fields := map[string]bool{}
	for s, isField := range stringsOf(text) {
		if isField {
			fields[s] = true
		}
	}
	if len(fields) == 0 {
		return strings.Join(strings.FieldsFunc(text, unicode.IsDigit), "")
	}
	return strings.Join(slices.Sorted(maps.Keys(fields)), `"`)
}

// spellingsOf returns how a provider may write what a program has made a name of: all of its letters and
// digits, or one run of them, in lower case. A single character says too little.
func spellingsOf(name string) []string {
	parts := wordsOf(name)
	parts = append(parts, strings.Join(parts, ""))
	return slices.DeleteFunc(parts, func(part string) bool { return len(part) < 2 })
}

func wordsOf(name string) []string {
	return strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

// findSpelling returns a text's first JSON string value that is one of the spellings, or "".
func findSpelling(text string, spellings []string) string {
	for s, isField := range stringsOf(text) {
		if !isField && len(s) <= maxKeyBytes && slices.Contains(spellings, strings.Join(wordsOf(s), "")) {
			return s
		}
	}
	return ""
}
