package trace

import (
	"encoding/json"
	"fmt"
	"iter"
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

// shortWordBytes is the length up to which a key is easily confused with a message's own vocabulary: T is a
// ticker symbol, and also the name of the type field at several providers.
const shortWordBytes = 2

// Mentions reports whether a message has a word; see indexOfMention.
func Mentions(text, word string) bool { return indexOfMention(text, word) >= 0 }

// IsPartOf reports whether a name has another as a whole word, as "us:ibm" has "IBM".
func IsPartOf(part, name string) bool {
	for range occurrences(name, part) {
		return true
	}
	return false
}

// indexOfMention returns where a message has a word, or -1. A short word counts only in its own case, and
// as a field's name only if the value is an object.
func indexOfMention(text, word string) int {
	for start, end := range occurrences(text, word) {
		if len(word) > shortWordBytes {
			return start
		}
		isOtherCase := end-start == len(word) && text[start:end] != word
		value, isField := strings.CutPrefix(text[end:], `":`)
		isScalarField := isField && !strings.HasPrefix(strings.TrimLeft(value, " "), "{")
		if !isOtherCase && !isScalarField {
			return start
		}
	}
	return -1
}

// occurrences yields the start and end of a word in a text, also as JSON escapes it and in any ASCII case.
// BTC is in "trades.btc@1s", but not in "BTCUSD" or "BTC-USD".
func occurrences(text, word string) iter.Seq2[int, int] {
	return func(yield func(start, end int) bool) {
		if word == "" {
			return
		}
		text := lowerASCII(text)
		for _, form := range formsOf(word) {
			form = lowerASCII(form)
			for from := 0; ; {
				i := strings.Index(text[from:], form)
				if i < 0 {
					break
				}
				start, end := from+i, from+i+len(form)
				isWhole := !isAlphanumeric(text, start-1) && !continuesName(text, end)
				if isWhole && !yield(start, end) {
					return
				}
				from = start + 1
			}
		}
	}
}

// hasString reports whether a text has exactly the word as a JSON string.
func hasString(text, word string) bool {
	isQuoted := func(form string) bool { return strings.Contains(text, `"`+form+`"`) }
	return slices.ContainsFunc(formsOf(word), isQuoted) && Mentions(text, word)
}

// formsOf returns a word as it is, and as common JSON encoders write it.
func formsOf(word string) []string {
	quoted, _ := json.Marshal(word) // a string cannot fail
	forHTML := string(quoted[1 : len(quoted)-1])
	plain := unescapeHTML.Replace(forHTML)
	return slices.Compact([]string{word, plain, forHTML, strings.ReplaceAll(plain, "/", `\/`), escapeNonASCII(plain)})
}

// unescapeHTML undoes the escapes that only Go's encoder makes.
var unescapeHTML = strings.NewReplacer(`\\`, `\\`, `\u003c`, "<", `\u003e`, ">", `\u0026`, "&")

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
	start := max(0, min(indexOfMention(text, word)-excerptLead, len(text)-maxExcerptBytes))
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
