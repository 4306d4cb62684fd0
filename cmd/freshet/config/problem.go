package config

import (
	"reflect"
	"slices"
	"strings"

	"freshet/cmd/freshet/internal/words"
)

// Problem is one mistake in the configuration.
type Problem struct {
	Where string // "freshet.yaml:12", "FRESHET_TOPICS_EVENTS", "-public"; empty: nobody set it
	Key   string // "topics.events"; empty: not about one key
	Text  string
}

// String is the problem in one line.
func (p Problem) String() string {
	place := slices.DeleteFunc([]string{p.Where, p.Key}, func(part string) bool { return part == "" })
	return strings.Join(append(place, p.Text), ": ")
}

// Problems is every mistake that [Load] found, in the order of the layers.
type Problems []Problem

// Error has one line a problem.
func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = p.String()
	}
	return strings.Join(lines, "\n")
}

// nearest returns the known name that was probably meant, or "".
func nearest(name string, known []string) string {
	best, least := "", 1+len(name)/3 // more changes than that is another word
	for _, k := range known {
		if d := words.Edits(name, k); d <= least {
			best, least = k, d-1
		}
	}
	return best
}

// unknownKey returns the text of a problem with an unknown key. It proposes a known one.
// name is a key within section, or a whole path or variable if section is "".
func unknownKey(section, name string, known []string) string {
	for setting := range fields(reflect.ValueOf(Rule{})) {
		path := "topics." + setting
		if join(section, name) == path || name == Variable(path) {
			return "unknown key: " + setting + " belongs in a rule of topics.rules"
		}
	}
	if near := nearest(name, known); near != "" {
		return "unknown key: did you mean " + near + "?"
	}
	return "unknown key: one of " + strings.Join(known, ", ")
}
