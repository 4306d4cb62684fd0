package mapping

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func compareValues(a, b any) (int, bool) {
	v, _ := NewVersion("{v}")
	return v.Compare(fmt.Appendf(nil, `{"v":%v}`, a), fmt.Appendf(nil, `{"v":%v}`, b))
}

func TestVersionOrder(t *testing.T) {
	// Each list ascends. The versions of a group are equal.
	numbers := [][]string{
		{"-9223372036854775808"}, {"-9223372036854775807"}, {"0", "-0"}, {"9", `"9"`, `"009"`}, {"10", "10.0", "1e1"},
		{"1798761600.000000001"}, {`"1798761600.000000002"`},
		{"9007199254740992"}, {"9007199254740993"}, {"18446744073709551614"}, {`"18446744073709551615"`},
	}
	times := [][]string{
		{`"0001-01-01T00:00:00Z"`},
		{`"2027-01-01T10:00:00Z"`, `"2027-01-01 11:00:00+01"`, `"2027-01-01t05:00:00.000-0500"`, `"2027-01-01T11:00:00\u002B01:00"`},
		{`"2027-01-01T10:00:00.000000001Z"`}, {`"9999-12-31T23:59:59Z"`},
	}
	for _, list := range [][][]string{numbers, times} {
		ranks := map[string]int{}
		for rank, group := range list {
			for _, text := range group {
				ranks[text] = rank
			}
		}
		for a := range ranks {
			for b := range ranks {
				if order, ok := compareValues(a, b); !ok || order != cmp.Compare(ranks[a], ranks[b]) {
					t.Errorf("%s against %s: %d, %v", a, b, order, ok)
				}
			}
		}
	}
}

func TestUnusableVersions(t *testing.T) {
	for _, text := range []string{
		"null", "true", `""`, "[1]", `{"v":1}`, `"NaN"`, `"Inf"`, `"0x1p4"`, `"1.2.3"`, `"1,5"`, "1e999",
		`"2027-01-01"`, `"2027-01-01T10:00:00"`, strings.Repeat("1", 65),
	} {
		if _, ok := compareValues(text, text); ok {
			t.Errorf("%s counts as a version", text)
		}
	}
	if _, ok := compareValues(1798761600, `"2027-01-01T10:00:00Z"`); ok {
		t.Error("a number was compared with a time")
	}
}

func TestVersionPaths(t *testing.T) {
	for _, c := range []struct {
		field, data string
		isFound     bool
	}{
		{"{meta.v}", " {\n\"meta\": {\"v\": 1}\n}", true},
		{"{$.v}", `{"v":1}`, true},
		{"{1}", `["a",1]`, true},
		{`{@a\.b}`, `{"@a.b":1}`, true},
		{"{v}", `{"meta":{"v":1}}`, false},
		{"{v}", `text {"v":1}`, false},
		{"{v}", "", false},
	} {
		v, err := NewVersion(c.field)
		if _, ok := v.Compare([]byte(c.data), []byte(c.data)); err != nil || ok != c.isFound {
			t.Errorf("%+v: %v, %v", c, ok, err)
		}
	}
}

func FuzzVersion(f *testing.F) {
	f.Add("{v}", `{"v":1e-999999999}`, `{"v":"0"}`, int64(1<<62), int64(1<<62+1))
	f.Add("{a.0}", `{"a":["2027-01-01T10:00:00Z"]}`, `{"a":[`, int64(-1), int64(0))
	f.Fuzz(func(t *testing.T, field, a, b string, x, y int64) {
		if order, ok := compareValues(x, y); !ok || order != cmp.Compare(x, y) {
			t.Errorf("%d against %d: %d, %v", x, y, order, ok)
		}
		v, err := NewVersion(field)
		if err != nil {
			return
		}
		order, ok := v.Compare([]byte(a), []byte(b))
		if reverse, okReverse := v.Compare([]byte(b), []byte(a)); reverse != -order || okReverse != ok {
			t.Errorf("%d, %v one way, and %d, %v the other", order, ok, reverse, okReverse)
		}
	})
}
