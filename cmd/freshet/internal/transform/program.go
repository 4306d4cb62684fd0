// Package transform runs the jq programs of feeds and views.
//
//	message --values--> Program --outputs--> validation --> []origin.Output
//
// A program has no access to the environment, files or further input. Its time, its outputs, its
// $memory and what it allocates are bounded. Time and allocations are checked between instructions, so
// one call of a built-in function can exceed them, and programs come only from the operator's
// configuration. For example, "x" * .n allocates up to 2 GiB, and .[$n] = 1 up to 8 GiB.
//
// A message may have 100,000 outputs with 64 MiB of data, and 1,000 fetches with URLs of 8 KiB. $memory
// holds 4 MiB as JSON, and a cursor 4,096 bytes. A feed may send 1,000 messages at once, and then 100 a
// second. Inputs, outputs and $memory may be nested 64 levels deep. Each error names its limit.
//
// Goroutines may share a Program. A Runner belongs to one goroutine.
package transform

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/itchyny/gojq"

	"freshet/origin"
	"freshet/origin/mapping"
)

// Limits of one message.
const (
	maxOutputs     = mapping.MaxItems
	maxOutputBytes = 64 << 20
)

// A Program is a compiled jq program.
type Program struct {
	query     *gojq.Query
	variables []string
	current   atomic.Pointer[compilation]
}

// A compilation is a program's code, with what gojq has cached in it.
type compilation struct {
	code     *gojq.Code
	patterns patternSet
}

// Compile compiles a program that may use the variables, such as "$event". An error begins with the
// line and column in the program, where those are known.
func Compile(text string, variables ...string) (*Program, error) {
	query, err := gojq.Parse(text)
	if syntax, ok := errors.AsType[*gojq.ParseError](err); ok {
		return nil, errorAt(text, min(syntax.Offset-len(syntax.Token), len(strings.TrimRight(text, " \t\r\n"))), err)
	} else if err != nil {
		return nil, err
	}
	notePatterns(query)
	program := &Program{query: query, variables: variables}
	if err = program.compile(); err == nil {
		return program, nil
	}
	// The compiler knows no positions, so look for the name, outside of comments and fields.
	if name := undefinedName.FindStringSubmatch(err.Error()); name != nil {
		use := regexp.MustCompile(`(?m)^(?:[^#\n]*?[^#\n\w.$"])??(` + regexp.QuoteMeta(name[1]+name[2]) + `)s?\b`)
		if at := use.FindStringSubmatchIndex(text); at != nil {
			return nil, errorAt(text, at[2], err)
		}
	}
	return nil, err
}

func (p *Program) compile() (err error) {
	c := &compilation{patterns: patternSet{texts: map[string]bool{}}}
	c.code, err = gojq.Compile(p.query,
		gojq.WithVariables(p.variables),
		withCRC32,
		gojq.WithFunction(notePattern, 0, 0, c.patterns.note),
	)
	if err == nil {
		p.current.Store(c)
	}
	return err
}

// ReadsClock reports whether the program calls now, and so may make other items of the same message.
func (p *Program) ReadsClock() bool {
	return slices.ContainsFunc(nodesOf[gojq.Func](p.query), func(f *gojq.Func) bool { return f.Name == "now" })
}

// dropPatterns replaces the program's code if that holds too many regular expressions.
func (p *Program) dropPatterns() {
	if p.current.Load().patterns.full.Load() {
		_ = p.compile() // it has compiled before
	}
}

var undefinedName = regexp.MustCompile(`not defined: ([$\w:]+)|^(input)\(s\)`)

func errorAt(text string, offset int, err error) error {
	before := text[:max(offset, 0)]
	column := utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:])
	return fmt.Errorf("line %d, column %d: %w", strings.Count(before, "\n")+1, column+1, err)
}

// A Runner runs a Program for one message at a time.
type Runner struct {
	Program *Program
	Topic   string // of the items that name none; "" = they must name one
	Prefix  string // of the other topics that items may name; "" = there are none

	timeLimit time.Duration // 0 = defaultTimeLimit
	heapLimit uint64        // 0 = defaultHeapLimit

	// For the current message.
	outputs   []origin.Output
	eventType string // of the items that name none
	room      int    // for data and texts, in bytes
	count     int    // of outputs
	budget    budget

	values []any
	buffer []byte
}

// Items appends the outputs of a program that may output only items. They have the kinds
// origin.OutputItem, and origin.OutputIgnored for an empty key or topic. An item that ends its topic
// is followed by one of type sse.TypeEnd. variables has the values of those given to Compile. After
// an error, dst is returned unchanged.
func (r *Runner) Items(dst []origin.Output, message []byte, eventType string, variables ...any) ([]origin.Output, error) {
	r.begin(dst)
	err := r.run(message, eventType, variables, r.item, func() error { return nil })
	if err != nil {
		return dst, err
	}
	return r.outputs, nil
}

// begin resets the limits for a message, whose outputs follow dst.
func (r *Runner) begin(dst []origin.Output) {
	r.outputs, r.room, r.count = dst, maxOutputBytes, 0
}

// run runs the program for each value of a message, or of one of its pages. It calls take with each
// output, and ended after each value.
func (r *Runner) run(message []byte, eventType string, variables []any, take func(map[string]any) error, ended func() error) (err error) {
	defer func() {
		if fault := recover(); fault != nil { // a provider's message must not end the relay
			err = fmt.Errorf("jq failed: %v", fault)
		}
		if clear(r.values); cap(r.buffer)+cap(r.values) > 64<<10 {
			r.buffer, r.values = nil, nil
		}
		if err != nil {
			r.outputs = nil
		}
		r.Program.dropPatterns()
		r.budget.close()
	}()
	r.eventType = eventType
	r.budget = newBudget(cmp.Or(r.timeLimit, defaultTimeLimit), cmp.Or(r.heapLimit, defaultHeapLimit), len(message))
	first := len(r.outputs)
	if r.values, err = appendValues(r.values[:0], message); err != nil {
		return err
	}
	for _, value := range r.values {
		r.Program.dropPatterns()
		results := r.Program.current.Load().code.RunWithContext(&r.budget, value, variables...)
		for result, more := results.Next(); more; result, more = results.Next() {
			if halt, ok := result.(*gojq.HaltError); ok && halt.Value() == nil {
				break
			}
			if err := r.accept(result, take); err != nil {
				return err
			}
		}
		if err := ended(); err != nil {
			return err
		}
	}
	if isDamagedJSON(message, r.values) && !slices.ContainsFunc(r.outputs[first:], answersMessage) {
		return errDamaged
	}
	return nil
}

// A program gets damaged JSON as a string, and may repair it. If it only passes over it, data is lost.
var errDamaged = errors.New("the message is damaged JSON")

func answersMessage(o origin.Output) bool {
	return o.Kind != origin.OutputCursor && o.Kind != origin.OutputIgnored
}

func (r *Runner) accept(result any, take func(map[string]any) error) error {
	switch output := result.(type) {
	case error:
		return output
	case map[string]any:
		if err := r.spend(1, 0); err != nil {
			return err
		}
		if err := take(output); err != nil {
			return fmt.Errorf("%w, in the output %s", err, show(output))
		}
		return nil
	}
	return fmt.Errorf("an output must be an object, such as {key: .id, data: .}, not %s", show(result))
}

var (
	errTooMany  = fmt.Errorf("the message has more than %d outputs", maxOutputs)
	errTooLarge = fmt.Errorf("the message's outputs are larger than %d MiB, or nested more than %d deep", maxOutputBytes>>20, mapping.MaxDepth)
)

// spend counts outputs and bytes against the limits of the message.
func (r *Runner) spend(outputs, bytes int) error {
	if r.count += outputs; r.count > maxOutputs {
		return errTooMany
	}
	if r.room -= bytes; r.room < 0 {
		return errTooLarge
	}
	return nil
}
