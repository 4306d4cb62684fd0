package trace

import (
	"strings"
	"testing"
)

func TestFailingSnapshotURLExplainsMissingAndOutdatedValues(t *testing.T) {
	feeds := []Feed{{Name: "f", Relay: "a", Status: "up", SnapshotError: "origin answered 500"}}
	for name, c := range map[string]struct {
		copy Copy
		want bool
	}{
		"missing":        {Copy{Marks: []Mark{MarkPartial, MarkLostKeys}}, true},
		"outdated":       {Copy{Value: &Value{Age: 60}, Marks: []Mark{MarkGap}}, true},
		"streamed since": {Copy{Value: &Value{Age: 60}, Marks: []Mark{MarkPartial}}, false},
	} {
		cause := causeOf([]Step{{Topic: "t", Key: "k", Copy: c.copy, Feeds: feeds}}, nil)
		if got := cause.Code == Gap && strings.Contains(cause.Text, "snapshot_url: origin answered 500"); got != c.want {
			t.Errorf("%s: the cause is %+v", name, cause)
		}
	}
}
