package schema

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// An entry is what the reference file says about a key.
type entry struct {
	comment string
	value   any // the default; nil for a section, and for a key that stands only in an example

	text      string // the value as it is written
	isExample bool   // text is an example, and says nothing about the default
}

var (
	// keyLine has the groups: the # of an example, the indentation, the key, the value and the comment.
	keyLine = regexp.MustCompile(`^(#?)( *(?:- )?)(\w+):((?: .*?)??)(?: +# (.*))?$`)
	// commentLine continues the comment of the key above it.
	commentLine = regexp.MustCompile(`^#? {8,}# (.*)$`)
)

// readReference returns the entries of the reference file by path. The keys of a list's items stand in
// examples that are commented out, where a YAML parser does not find them. A key's first comment counts.
func readReference(reference string) map[string]entry {
	type level struct {
		indent int
		path   string
	}
	entries := map[string]entry{}
	levels := []level{{indent: -1}}
	continued := "" // the path whose comment the next line may continue
	for line := range strings.SplitSeq(reference, "\n") {
		if m := commentLine.FindStringSubmatch(line); m != nil && continued != "" {
			e := entries[continued]
			e.comment += " " + m[1]
			entries[continued] = e
			continue
		}
		continued = ""
		m := keyLine.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		isExample, indent, name, value, comment := m[1] != "", len(m[2]), m[3], m[4], m[5]
		for levels[len(levels)-1].indent >= indent {
			levels = levels[:len(levels)-1]
		}
		path := join(levels[len(levels)-1].path, name)
		levels = append(levels, level{indent, path})
		if entries[path].comment != "" {
			continue
		}
		e := entry{comment: comment, text: strings.TrimSpace(value), isExample: isExample}
		if !isExample {
			_ = yaml.Unmarshal([]byte(value), &e.value) // config.Default has read it before
		}
		entries[path], continued = e, path
	}
	return entries
}
