package main

import (
	"strings"
	"testing"

	"freshet/cmd/freshet/internal/catalog"
)

// Scripts read STATUS as the eighth field, or look for "ended" and "partial" in the last one.
func TestTopicRowsEndWithTheirStatus(t *testing.T) {
	topics := []catalog.Topic{
		{Topic: "a"},
		{Topic: "b", Partial: true},
		{Topic: "c", Ended: true},
		{Topic: "d", Down: true},
		{Topic: "e", Down: true, Partial: true},
		{Topic: "f", Down: true, Ended: true},
	}
	const want = `TOPIC  EVENTS  KEYS  BYTES  VIEWERS  RULE  AGE  STATUS        SOURCE
a      0       0     0      0        -     -    open
b      0       0     0      0        -     -    open,partial
c      0       0     0      0        -     -    ended
d      0       0     0      0        -     -    open          down
e      0       0     0      0        -     -    open,partial  down,partial
f      0       0     0      0        -     -    ended         down,ended
`
	var got strings.Builder
	if err := writeTopics(&got, topics); err != nil {
		t.Fatal(err)
	}
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}
