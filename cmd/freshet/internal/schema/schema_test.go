package schema

import (
	"reflect"
	"regexp"
	"testing"

	"freshet/cmd/freshet/config"
)

// An editor and the manual show a description alone, so it must not continue the comment of another key.
var fragment = regexp.MustCompile(`^(or|and|it|its|the same) |as above|,$`)

func TestEveryPropertyIsDescribed(t *testing.T) {
	checkDescriptions(t, "", describe("", reflect.TypeFor[config.Config](), readReference(config.Reference)))
}

func checkDescriptions(t *testing.T, path string, n *node) {
	if n.Items != nil {
		checkDescriptions(t, path+"[]", n.Items)
	}
	if values, ok := n.Additional.(*node); ok {
		checkDescriptions(t, join(path, "*"), values)
	}
	for name, property := range n.Properties {
		at := join(path, name)
		if property.Description == "" || fragment.MatchString(property.Description) {
			t.Errorf("%s has the description %q; want a comment in freshet.yaml that stands alone", at, property.Description)
		}
		checkDescriptions(t, at, property)
	}
}
