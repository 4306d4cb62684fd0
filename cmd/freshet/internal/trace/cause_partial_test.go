package trace

import (
	"strings"
	"testing"
)

func TestCauseOfAPartialTopic(t *testing.T) {
	fresh := func(marks ...Mark) *Copy {
		return &Copy{Relay: "a", IsOwner: true, Value: &Value{}, LastEvent: new(Seconds), Marks: marks}
	}
	outdated := fresh(MarkPartial)
	outdated.OutdatedKey = "gone"
	lost := fresh(MarkPartial, MarkLostKeys)
	fed := func(c *Copy, f Feed) Findings {
		f.Name, f.Relay = "f", "a"
		return Findings{Copy: c, IsFed: true, Feeds: []Feed{f}}
	}
	for name, c := range map[string]struct {
		key         string
		owner, edge Findings
		code        Code
		want        string
	}{
		"outdated value": {owner: Findings{Copy: outdated}, code: Gap, want: `such as that of "gone"`},
		"another key":    {key: "k", owner: Findings{Copy: outdated}, code: None, want: `such as that of "gone"`},
		"older owner":    {owner: Findings{Copy: fresh(MarkPartial)}, code: Gap, want: "before a gap. That clears"},
		"lost keys":      {owner: Findings{Copy: lost}, code: Evicted, want: "A snapshot clears"},
		"only the edge":  {owner: Findings{Copy: fresh()}, edge: Findings{Copy: &Copy{Marks: lost.Marks}}, code: Evicted, want: "partial at edge,"},
		"feed down":      {owner: fed(outdated, Feed{Status: "down"}), code: FeedDown, want: `"gone"`},
		"snapshot_url":   {owner: fed(lost, Feed{Status: "up", SnapshotError: "500"}), code: Evicted, want: "snapshot_url: 500"},
		"mirror":         {owner: Findings{Copy: &Copy{Relay: "a", IsMirror: true, Marks: lost.Marks}}, code: Upstream, want: "mirror's limits"},
	} {
		step := stepOf(Query{Topic: "t", Key: c.key}, map[string]Findings{"a": c.owner, "edge": c.edge})
		got := causeOf([]Step{step}, nil)
		if got.Code != c.code || !strings.Contains(got.Text, c.want) || strings.Contains(got.Text, "No fault") {
			t.Errorf("%s: the cause is %+v, want %s with %q", name, got, c.code, c.want)
		}
	}
}
