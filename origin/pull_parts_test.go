package origin

import (
	"reflect"
	"testing"
)

// Each part of a pull points only to parts after it, or to the state that they share.
func TestPartsFormALine(t *testing.T) {
	above := map[reflect.Type]bool{
		reflect.TypeFor[*pull](): true, reflect.TypeFor[*inbound](): true, reflect.TypeFor[*outbound](): true,
	}
	for _, stage := range []reflect.Type{reflect.TypeFor[inbound](), reflect.TypeFor[outbound]()} {
		for part := range stage.Fields() {
			for field := range part.Type.Fields() {
				if above[field.Type] {
					t.Errorf("%v.%s points up, to %v", part.Type, field.Name, field.Type)
				}
			}
			above[reflect.PointerTo(part.Type)] = true
		}
	}
}
