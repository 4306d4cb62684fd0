package feeds

import (
	"reflect"
	"slices"
	"testing"

	"freshet/cmd/freshet/internal/keyplan"
	"freshet/origin"
)

// optional.go repeats interfaces that origin does not export. This compares with the originals.
func TestFeedsHaveEveryOptionalMethod(t *testing.T) {
	parts := []reflect.Type{reflect.TypeFor[recordingSink](), reflect.TypeFor[store](), reflect.TypeFor[index](), reflect.TypeFor[*keyplan.Plan](), reflect.TypeFor[*steadyFeed](), reflect.TypeFor[*templates]()}
	optional, _ := reflect.TypeFor[origin.Source]().FieldByName("optional")
	for field := range optional.Type.Fields() {
		if !slices.ContainsFunc(parts, func(part reflect.Type) bool { return part.Implements(field.Type) }) {
			t.Errorf("no part of a feed is a %v", field.Type)
		}
	}
}
