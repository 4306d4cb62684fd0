package transform

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/itchyny/gojq"

	"freshet/cmd/freshet/config"
)

// Review finds the regular expressions in a configuration's programs that work otherwise than in jq.
// Those in faults raise an error whenever they are used; those in warnings may match differently.
func Review(c *config.Config) (faults, warnings []string) {
	var r review
	for i, feed := range c.Feeds {
		r.program(fmt.Sprintf("feeds[%d].transform", i), feed.Transform)
	}
	for i, view := range c.Views {
		r.program(fmt.Sprintf("views[%d].transform", i), view.Transform)
	}
	return r.faults, r.warnings
}

type review struct {
	faults, warnings []string

	// Of the current program.
	setting string
	names   map[string]*gojq.Query // of variables and functions; nil = the name has several meanings
}

// unknownText stands for a part of a text that only a run can tell.
const unknownText = "\x00"

var (
	backtracking = regexp.MustCompile(`\(\?(<?[=!]|>)|\\[1-9k]`)
	patternToken = regexp.MustCompile(`\\.|\[:\^?(alpha|alnum|upper|lower|word|space|punct):\]`)
)

func (r *review) program(setting, text string) {
	program, err := gojq.Parse(text)
	if err != nil { // Compile reports it
		return
	}
	r.setting, r.names = setting, namesOf(program)
	for _, use := range patternUses(program) {
		if pair := elementsOf(use.pattern); len(pair) > 0 {
			use.pattern = pair[0]
			if len(pair) > 1 {
				use.flags = pair[1]
			}
		}
		r.pattern(r.textOf(use.pattern))
		if use.flags != nil {
			r.flags(r.textOf(use.flags))
		}
	}
}

func (r *review) pattern(pattern string) {
	shown := fmt.Sprintf("%s: the regular expression %.80q", r.setting, strings.ReplaceAll(pattern, unknownText, "…"))
	if _, err := regexp.Compile(pattern); err != nil {
		switch construct := backtracking.FindString(pattern); {
		case construct != "":
			r.faults = append(r.faults, fmt.Sprintf(
				"%s has %s, but look-around, atomic groups and back-references are not supported: use capture, or a second test", shown, construct))
		case !strings.Contains(pattern, unknownText):
			r.faults = append(r.faults, fmt.Sprintf("%s is not in RE2 syntax: %v", shown, err))
		}
		return
	}
	for _, token := range patternToken.FindAllString(pattern, -1) {
		if remedy := unicodeRemedy(token); remedy != "" {
			r.warnings = append(r.warnings, fmt.Sprintf("%s has %s, which knows only ASCII here, unlike in jq: %s", shown, token, remedy))
			return
		}
	}
}

// unicodeRemedy returns "" for a token that means the same as in jq.
func unicodeRemedy(token string) string {
	switch {
	case token == `\s`, token == `\S`, strings.Contains(token, "space"):
		return `write [\\t-\\r\\p{Z}] for a space of any script, and [^...] for the opposite`
	case token == `\b`, token == `\B`:
		return `write (?:^|[^\\p{L}\\p{M}\\p{N}_]) before a word, and (?:$|[^\\p{L}\\p{M}\\p{N}_]) after it`
	case token == `\w`, token == `\W`:
		return `write [\\p{L}\\p{M}\\p{N}_] for a letter or digit of any script, and [^...] for the opposite`
	case token[0] == '[':
		return `write a Unicode class, such as \\p{L}, \\p{Lu} or \\p{P}`
	}
	return ""
}

func (r *review) flags(flags string) {
	if unsupported := strings.Trim(flags, "gim"+unknownText); unsupported != "" {
		r.faults = append(r.faults, fmt.Sprintf(
			"%s: the regular expression flag %.1q is not supported; only g, i and m are", r.setting, unsupported))
	}
}

// textOf returns the string that an expression yields, as far as the program's text tells.
func (r *review) textOf(q *gojq.Query) string {
	if q.Op == gojq.OpAdd {
		return r.textOf(q.Left) + r.textOf(q.Right)
	}
	term := q.Term
	if term == nil || len(term.SuffixList) > 0 {
		return unknownText
	}
	switch term.Type {
	case gojq.TermTypeQuery:
		return r.textOf(term.Query)
	case gojq.TermTypeString:
		text := term.Str.Str
		for _, part := range term.Str.Queries {
			text += r.textOf(part)
		}
		return text
	case gojq.TermTypeFunc:
		name := term.Func.Name
		if meaning := r.names[name]; meaning != nil && len(term.Func.Args) == 0 {
			r.names[name] = nil // a function may call itself
			defer func() { r.names[name] = meaning }()
			return r.textOf(meaning)
		}
	}
	return unknownText
}

// namesOf returns what the variables and functions of a program stand for.
func namesOf(program *gojq.Query) map[string]*gojq.Query {
	names, definitions := map[string]*gojq.Query{}, map[string]int{}
	for _, def := range nodesOf[gojq.FuncDef](program) {
		names[def.Name] = def.Body
		definitions[def.Name]++
		for _, parameter := range def.Args {
			definitions[parameter]++
			definitions["$"+parameter]++
		}
	}
	for _, q := range nodesOf[gojq.Query](program) {
		if len(q.Patterns) == 1 && q.Patterns[0].Name != "" {
			names[q.Patterns[0].Name] = q.Left
		}
	}
	for _, pattern := range nodesOf[gojq.Pattern](program) {
		definitions[pattern.Name]++
	}
	for _, member := range nodesOf[gojq.PatternObject](program) {
		definitions[member.Key]++
	}
	for name, count := range definitions {
		if count > 1 {
			names[name] = nil
		}
	}
	return names
}

// elementsOf returns the expressions of [PATTERN] or [PATTERN, FLAGS], and otherwise nil.
func elementsOf(q *gojq.Query) []*gojq.Query {
	if q.Term == nil || q.Term.Array == nil || q.Term.Array.Query == nil || len(q.Term.SuffixList) > 0 {
		return nil
	}
	list := q.Term.Array.Query
	if list.Op == gojq.OpComma {
		return []*gojq.Query{list.Left, list.Right}
	}
	return []*gojq.Query{list}
}
