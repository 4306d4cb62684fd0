package catalog

import (
	"reflect"
	"testing"
)

func TestMerge(t *testing.T) {
	got := Merge(map[string][]Topic{
		"x": {{Topic: "a", Owner: "x", Events: 1, Viewers: 2}, {Topic: "b", Events: 3}, {Topic: "c"}},
		"y": {{Topic: "a", Events: 9, Viewers: 3}, {Topic: "b", Events: 4}},
	}, 2)
	want := Page{Topics: []Topic{{Topic: "a", Owner: "x", Events: 1, Viewers: 5}, {Topic: "b", Events: 4}}, Next: "b"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestMergeDown(t *testing.T) {
	for _, c := range []struct {
		owner, other Topic
		want         bool
	}{
		{Topic{Owner: "x", Down: true}, Topic{}, true},
		{Topic{Owner: "x"}, Topic{Down: true, Viewers: 1}, true},
		{Topic{Owner: "x", Viewers: 1}, Topic{Down: true}, false}, // a late copy that nobody reads
	} {
		for _, rows := range [][]Topic{{c.owner, c.other}, {c.other, c.owner}} {
			if got := Merge(map[string][]Topic{"": rows}, 1).Topics[0].Down; got != c.want {
				t.Errorf("%+v: down is %v, want %v", rows, got, c.want)
			}
		}
	}
}

func FuzzParseQuery(f *testing.F) {
	for _, seed := range []string{"", "prefix=a/**&after=a%26b&limit=250", "limit=0", "limit=251", "%"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		q, err := ParseQuery(raw)
		if err != nil {
			return
		}
		if again, err := ParseQuery(q.Encode()); err != nil || again != q || q.Limit < 1 || q.Limit > MaxLimit {
			t.Errorf("%+v became %+v, %v", q, again, err)
		}
	})
}
