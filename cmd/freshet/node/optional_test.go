package node

import (
	"reflect"
	"testing"

	"freshet/relay"
	"freshet/relay/mirror"
	"freshet/relay/topic"
)

// optional.go repeats interfaces that relay and topic do not export. This compares with the originals.
func TestLogsHaveEveryOptionalMethod(t *testing.T) {
	member, mirrored := reflect.TypeFor[*membership](), reflect.TypeFor[*mirror.Mirror]()
	for _, user := range []reflect.Type{reflect.TypeFor[relay.Relay](), reflect.TypeFor[topic.Set]()} {
		optional, _ := user.FieldByName("logs")
		for field := range optional.Type.Fields() {
			if field.Type.Kind() != reflect.Interface {
				continue
			}
			if !member.Implements(field.Type) && !mirrored.Implements(field.Type) {
				t.Errorf("neither a member nor a mirror is a %v", field.Type)
			}
		}
	}
}
