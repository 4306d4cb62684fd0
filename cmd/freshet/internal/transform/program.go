// Package transform runs the jq programs of feeds and views.
//
//	message --values--> Program --outputs--> validation --> []origin.Output
//
// A program has no access to the environment, files or further input. Its time, its outputs and its
// $memory are bounded. What it allocates while it runs is not, since gojq has no such limit, so
// programs come only from the operator's configuration.
//
// A Program is immutable. A Runner belongs to one goroutine.
package transform

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/itchyny/gojq"

	"freshet/origin"
	"freshet/origin/mapping"
)

// Limits of one message.
const (
	defaultTimeLimit = time.Second // and as much again for each MiB of the message
	maxOutputs       = mapping.MaxItems
	maxOutputBytes   = 64 << 20
)

// A Program is a compiled jq program.
type Program struct{ code *gojq.Code }

// Compile compiles a program that may use the variables, such as "$event". An error begins with the
// line and column in the program, where those are known.
func Compile(text string, variables ...string) (*Program, error) {
	query, err := gojq.Parse(text)
	if syntax, ok := errors.AsType[*gojq.ParseError](err); ok {
		return nil, errorAt(text, min(syntax.Offset-len(syntax.Token), len(strings.TrimRight(text, " \t\r\n"))), err)
	} else if err != nil {
		return nil, err
	}
	code, err := gojq.Compile(query, gojq.WithVariables(variables), withCRC32)
	if err == nil {
		return &Program{code}, nil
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

	// For the current message.
	outputs   []origin.Output
	eventType string // of the items that name none
	room      int    // for data and texts, in bytes
	count     int    // of outputs
	deadline  deadline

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
	}()
	r.eventType = eventType
	limit := cmp.Or(r.timeLimit, defaultTimeLimit) * time.Duration(1+len(message)>>20)
	r.deadline = deadline{Context: context.Background(), began: time.Now(), limit: limit}
	if r.values, err = appendValues(r.values[:0], message); err != nil {
		return err
	}
	for _, value := range r.values {
		results := r.Program.code.RunWithContext(&r.deadline, value, variables...)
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
	return nil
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

// A deadline is a context that needs no timer, which would cost as much as a short run. gojq calls
// Done before each instruction.
type deadline struct {
	context.Context
	began time.Time
	limit time.Duration
	steps uint
}

func (d *deadline) Done() <-chan struct{} {
	if d.steps++; d.steps%64 != 0 || time.Since(d.began) < d.limit {
		return nil
	}
	done := make(chan struct{})
	close(done)
	return done
}

func (d *deadline) Err() error { return fmt.Errorf("the program ran for more than %v", d.limit) }
