package mergepatch

import "testing"

func TestBasesJudge(t *testing.T) {
	var b Bases
	want := func(key string, verdict Verdict) {
		t.Helper()
		if got := b.Judge(key); got != verdict {
			t.Errorf("%s has the verdict %d, want %d", key, got, verdict)
		}
	}
	want("new", Reliable)
	b.Set("old", Base{Data: []byte("{}"), Outdated: true})
	b.Set("removed", Base{})
	want("old", Outdated)
	want("new", Doubtful)
	want("removed", Reliable)
	b.Set("old", Base{Data: []byte("{}")})
	want("old", Reliable)
	want("new", Reliable)
	b.Gapped = true
	want("new", Doubtful)
	b.LostKeys = true
	want("new", Lost)
	want("old", Reliable)

	b.Gapped, b.LostKeys = false, false
	for key := range b.Keys() {
		b.Set(key, Base{})
	}
	if b.Bytes() != 0 {
		t.Errorf("%d bytes are left without keys", b.Bytes())
	}
}
