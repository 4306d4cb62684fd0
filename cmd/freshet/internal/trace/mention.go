package trace

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	maxExcerptBytes = 300
	// excerptLead is how much of a long text an excerpt has before the mention.
	excerptLead = 100
)

// Mentions reports whether a text has a word; see indexOfWord.
func Mentions(text, word string) bool { return indexOfWord(text, word) >= 0 }

// indexOfWord returns where a text has a word, also as JSON escapes it and in any ASCII case, or -1.
// BTC is in "trades.btc@1s", but not in "BTCUSD" or "BTC-USD".
func indexOfWord(text, word string) int {
	if word == "" {
		return -1
	}
	text = lowerASCII(text)
	for _, form := range formsOf(word) {
		form = lowerASCII(form)
		for from := 0; ; {
			i := strings.Index(text[from:], form)
			if i < 0 {
				break
			}
			start, end := from+i, from+i+len(form)
			if !isAlphanumeric(text, start-1) && !continuesName(text, end) {
				return start
			}
			from = start + 1
		}
	}
	return -1
}

// hasString reports whether a text has exactly the word as a JSON string.
func hasString(text, word string) bool {
	return slices.ContainsFunc(formsOf(word), func(form string) bool { return strings.Contains(text, `"`+form+`"`) })
}

// formsOf returns a word as it is, and as common JSON encoders write it.
func formsOf(word string) []string {
	quoted, _ := json.Marshal(word) // a string cannot fail
	escaped := string(quoted[1 : len(quoted)-1])
	return slices.Compact([]string{word, escaped, strings.ReplaceAll(escaped, "/", `\/`), escapeNonASCII(escaped)})
}

func escapeNonASCII(text string) string {
	var escaped []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit < utf8.RuneSelf {
			escaped = append(escaped, byte(unit))
		} else {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return string(escaped)
}

// lowerASCII keeps all offsets, unlike strings.ToLower.
func lowerASCII(text string) string {
	lower := []byte(text)
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	return string(lower)
}

func isAlphanumeric(lower string, i int) bool {
	if i < 0 || i >= len(lower) {
		return false
	}
	c := lower[i]
	return 'a' <= c && c <= 'z' || '0' <= c && c <= '9'
}

func continuesName(lower string, i int) bool {
	isJoint := i < len(lower) && strings.IndexByte("-._/", lower[i]) >= 0
	return isAlphanumeric(lower, i) || isJoint && isAlphanumeric(lower, i+1)
}

// Excerpt returns a bounded part of a text, around the word if it has it.
func Excerpt(text, word string) string {
	start := max(0, min(indexOfWord(text, word)-excerptLead, len(text)-maxExcerptBytes))
	end := min(len(text), start+maxExcerptBytes)
	excerpt := strings.ToValidUTF8(text[start:end], "")
	if start > 0 {
		excerpt = "…" + excerpt
	}
	if end < len(text) {
		excerpt += "…"
	}
	return excerpt
}

// credential finds what a provider sends as a secret of its own, which no configuration names: a long
// value of a field with a telling name. A ticker symbol under "token" is shorter.
var credential = regexp.MustCompile(`(?i)((?:token|secret|passw(?:or)?d|passphrase|(?:api|access|private|listen)[_-]?key|auth(?:orization)?|jwt|cookie|signature|credentials?|session(?:[_-]?id)?)` +
	`\\*"?\s*[:=]\s*\\*"?(?:Bearer |Basic )?|Bearer )[^\s"&,;{}\[\]]{8,}`)

func redactCredentials(text string) string {
	return credential.ReplaceAllString(text, "${1}[redacted]")
}
