package transform

import (
	"fmt"

	"github.com/itchyny/gojq"
)

// Texts runs the program for one value, within the limits of a message, and returns its outputs: a
// string as it is, and any other value as JSON.
func (p *Program) Texts(input any, variables ...any) (texts []string, err error) {
	r := Runner{Program: p}
	r.begin(nil)
	r.budget = newBudget(defaultTimeLimit, defaultHeapLimit, 0)
	defer func() {
		if fault := recover(); fault != nil {
			texts, err = nil, fmt.Errorf("jq failed: %v", fault)
		}
		p.dropPatterns()
		r.budget.close()
	}()
	results := p.current.Load().code.RunWithContext(&r.budget, input, variables...)
	for result, more := results.Next(); more; result, more = results.Next() {
		if halt, ok := result.(*gojq.HaltError); ok && halt.Value() == nil {
			break
		}
		if err, failed := result.(error); failed {
			return nil, err
		}
		text, isText := result.(string)
		if !isText {
			encoded := appendJSON(nil, result, r.room, 0)
			if encoded == nil {
				return nil, errTooLarge
			}
			text = string(encoded)
		}
		if err := r.spend(1, len(text)); err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, nil
}
