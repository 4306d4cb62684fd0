package cli

import (
	"slices"
	"strings"

	"freshet/cmd/freshet/internal/words"
)

// synonyms maps what other servers call a command to its name here.
var synonyms = map[string]string{"serve": "run", "start": "run", "validate": "check"}

// unknown returns the error for a name that no command has.
func (all Commands) unknown(name string) error {
	for _, c := range append(slices.Clip(all), all.help()) {
		if synonyms[name] == c.Name || isTypo(name, c.Name) {
			return Misuse("there is no command %q: did you mean %s?", name, c.Name)
		}
	}
	return Misuse("there is no command %q", name)
}

// isTypo allows one edit, or swapped letters. Names are so short that two edits make another word,
// and so does another first letter.
func isTypo(typed, name string) bool {
	if !strings.HasPrefix(typed, name[:1]) {
		return false
	}
	letters := func(word string) []byte { return slices.Sorted(slices.Values([]byte(word))) }
	return words.Edits(typed, name) == 1 || slices.Equal(letters(typed), letters(name))
}

// wrongFlag returns the error for flags that cannot be parsed.
func (c *Command) wrongFlag(err error) error {
	if c.Args == "FILE" && strings.HasSuffix(err.Error(), "not defined: -config") {
		return Misuse("takes no -config: write freshet %s FILE", c.Name)
	}
	return Misuse("%v", err)
}
