package mapping

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// Fail returns a function for origin.Source.Fail. A message is an error if any of the paths has its
// value; arrays are walked. "*" matches everything but null, false, 0, "", [] and {}.
func Fail(values map[string]string) (func(message []byte) error, error) {
	type rule struct {
		path  path
		value string
	}
	var rules []rule
	for _, text := range slices.Sorted(maps.Keys(values)) {
		p, err := parsePath(strings.TrimPrefix(text, "$."))
		if err != nil {
			return nil, fmt.Errorf("fail: %w", err)
		}
		rules = append(rules, rule{p, values[text]})
	}
	return func(data []byte) (failure error) {
		message, err := parse(data)
		if err != nil {
			return nil
		}
		var s scope
		for _, r := range rules {
			check := func(v gjson.Result) {
				if failure == nil && (r.value == "*" && !isEmpty(v) || v.Type != gjson.JSON && scalar(v) == r.value) {
					failure = fmt.Errorf("%s is %s", r.path.text, v.Raw)
				}
			}
			if !s.walk(message, r.path.steps, false, check) && strings.ContainsAny(r.path.text, "0123456789") {
				s.walk(r.path.in(message), nil, false, check) // the path may have an index
			}
		}
		return failure
	}, nil
}

func isEmpty(v gjson.Result) bool {
	switch v.Type {
	case gjson.JSON:
		return strings.TrimSpace(v.Raw[1:len(v.Raw)-1]) == ""
	case gjson.String:
		return v.Str == ""
	}
	return !v.Bool()
}
