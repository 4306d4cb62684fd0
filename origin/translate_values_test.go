package origin

import (
	"bytes"
	"errors"
	"testing"
)

func TestValuesBesideAnErrorAreKept(t *testing.T) {
	s := Source{Fail: func(message []byte) error {
		if bytes.Contains(message, []byte("error")) {
			return errors.New("error")
		}
		return nil
	}}
	for message, want := range map[string]string{
		`{"p":1}{"error":1} {"p":2}`:    "{\"p\":1}\n{\"p\":2}",
		`[{"p":1},{"error":1}] {"p":2}`: "[{\"p\":1}]\n{\"p\":2}",
		`{"error":1} {"error":2}`:       "",
		"error\n{}":                     "",
	} {
		if got := s.withoutFailures([]byte(message)); string(got) != want || (got == nil) != (want == "") {
			t.Errorf("%s: got %q, want %q", message, got, want)
		}
	}
}
