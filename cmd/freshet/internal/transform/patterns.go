package transform

import (
	"reflect"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/itchyny/gojq"
)

// gojq keeps every regular expression that a compiled program has used, and has no way to drop one. So
// patterns that are computed pass through a function that counts them, and beyond these limits the
// program is compiled again.
const (
	maxPatterns     = 256
	maxPatternBytes = 64 << 10

	notePattern = "_note_pattern"
)

// A signature is a function's name and its number of arguments.
type signature struct {
	name  string
	arity int
}

// flagsArgument has the built-in functions whose first argument is a regular expression, with the index
// of their flags; 0 = they take none.
var flagsArgument = map[signature]int{
	{"test", 1}: 0, {"test", 2}: 1, {"match", 1}: 0, {"match", 2}: 1, {"capture", 1}: 0, {"capture", 2}: 1,
	{"scan", 1}: 0, {"scan", 2}: 1, {"splits", 1}: 0, {"splits", 2}: 1, {"split", 2}: 1,
	{"sub", 2}: 0, {"sub", 3}: 2, {"gsub", 2}: 0, {"gsub", 3}: 2,
}

// A patternUse is the arguments of one call of such a function.
type patternUse struct {
	pattern *gojq.Query
	flags   *gojq.Query // nil = none
}

func patternUses(program *gojq.Query) (uses []patternUse) {
	redefined := map[signature]bool{}
	for _, def := range nodesOf[gojq.FuncDef](program) {
		redefined[signature{def.Name, len(def.Args)}] = true
	}
	for _, call := range nodesOf[gojq.Func](program) {
		called := signature{call.Name, len(call.Args)}
		flags, known := flagsArgument[called]
		if !known || redefined[called] {
			continue
		}
		use := patternUse{pattern: call.Args[0]}
		if flags > 0 {
			use.flags = call.Args[flags]
		}
		uses = append(uses, use)
	}
	return uses
}

// nodesOf returns a program's nodes of one type. gojq has no visitor.
func nodesOf[T any](program *gojq.Query) (nodes []*T) {
	var visit func(v reflect.Value)
	visit = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			if node, ok := v.Interface().(*T); ok && node != nil {
				nodes = append(nodes, node)
			}
			visit(v.Elem())
		case reflect.Slice:
			for i := range v.Len() {
				visit(v.Index(i))
			}
		case reflect.Struct:
			for field, value := range v.Fields() {
				if field.IsExported() {
					visit(value)
				}
			}
		}
	}
	visit(reflect.ValueOf(program))
	return nodes
}

// notePatterns rewrites each computed pattern or flags X as (X) | notePattern.
func notePatterns(program *gojq.Query) {
	for _, use := range patternUses(program) {
		for _, argument := range []*gojq.Query{use.pattern, use.flags} {
			if argument == nil || isLiteral(argument) {
				continue
			}
			computed := *argument
			*argument = gojq.Query{
				Left:  &gojq.Query{Term: &gojq.Term{Type: gojq.TermTypeQuery, Query: &computed}},
				Op:    gojq.OpPipe,
				Right: &gojq.Query{Term: &gojq.Term{Type: gojq.TermTypeFunc, Func: &gojq.Func{Name: notePattern}}},
			}
		}
	}
}

func isLiteral(q *gojq.Query) bool {
	term := q.Term
	return term != nil && term.Type == gojq.TermTypeString && len(term.Str.Queries) == 0 && len(term.SuffixList) == 0
}

// A patternSet has the computed patterns that one compilation of a program has used.
type patternSet struct {
	mu    sync.Mutex
	texts map[string]bool
	bytes int

	full atomic.Bool // they exceed the limits
}

// note is the function notePattern. It returns a copy, since a cached substring would keep its whole
// message in memory.
func (s *patternSet) note(value any, _ []any) any {
	switch v := value.(type) {
	case string:
		text := strings.Clone(v)
		s.add(text)
		return text
	case []any: // [pattern, flags]
		pair := make([]any, min(len(v), 2))
		for i := range pair {
			pair[i] = v[i]
			if text, ok := v[i].(string); ok {
				pair[i] = s.note(text, nil)
			}
		}
		return pair
	}
	return value
}

func (s *patternSet) add(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.texts[text] {
		return
	}
	s.texts[text] = true
	s.bytes += len(text)
	if len(s.texts) > maxPatterns || s.bytes > maxPatternBytes {
		s.full.Store(true)
	}
}
