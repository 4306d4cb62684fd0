package ringbuf

import (
	"fmt"
	"strings"
)

// MaxListedKeys is the largest number of keys and prefixes that are parsed into one set.
const MaxListedKeys = 1000

// ErrTooManyKeys is the error beyond MaxListedKeys.
var ErrTooManyKeys = fmt.Errorf("a filter has at most %d keys", MaxListedKeys)

// ParseKeys parses comma-separated lists of keys. A trailing "*" makes a prefix, and a backslash
// escapes ",", "*" and itself. Empty items are ignored, so an empty list selects no event.
func ParseKeys(lists []string) (*KeySet, error) {
	var exact, prefixes []string
	var key []byte
	for _, list := range lists {
		for i := 0; i <= len(list); i++ {
			switch {
			case i == len(list) || list[i] == ',':
				if len(key) > 0 {
					exact, key = append(exact, string(key)), key[:0]
				}
			case list[i] == '*' && (i+1 == len(list) || list[i+1] == ','):
				prefixes, key = append(prefixes, string(key)), key[:0]
			case list[i] == '\\':
				if i++; i == len(list) || list[i] != ',' && list[i] != '*' && list[i] != '\\' {
					return nil, fmt.Errorf("invalid escape after %.64q: a backslash escapes only a comma, an asterisk or a backslash", key)
				}
				fallthrough
			default:
				key = append(key, list[i])
			}
			if len(exact)+len(prefixes) > MaxListedKeys {
				return nil, ErrTooManyKeys
			}
		}
	}
	set := NewKeySet(exact, prefixes)
	if set.hasPrefixes() && set.exact < len(exact) {
		set.named = NewKeySet(exact, nil)
	}
	return set, nil
}

var escapeCommas = strings.NewReplacer(`\\`, `\\`, `\,`, `\,`, `,`, `\,`)

// ParseKeyArray is ParseKeys for the items of a JSON array, in which a comma separates nothing.
func ParseKeyArray(items []string) (*KeySet, error) {
	lists := make([]string, len(items))
	for i, item := range items {
		lists[i] = escapeCommas.Replace(item)
	}
	return ParseKeys(lists)
}

var escapeKey = strings.NewReplacer(`\`, `\\`, `,`, `\,`, `*`, `\*`)

// String returns the set as a list for ParseKeys.
func (s *KeySet) String() string {
	items := make([]string, s.Len())
	for i := range items {
		if items[i] = escapeKey.Replace(s.item(i)); i >= s.exact {
			items[i] += "*"
		}
	}
	return strings.Join(items, ",")
}
