package batch

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"
)

// rewrite returns the items of r as Append writes them, and the error after them.
func rewrite(t *testing.T, r io.Reader) (lines, failure string) {
	var out []byte
	var it Item
	for items := NewReader(r); ; {
		err := items.Read(&it)
		if err == io.EOF {
			return string(out), ""
		} else if err != nil {
			return string(out), err.Error()
		}
		if out, err = it.Append(out); err != nil {
			t.Fatal(err)
		}
	}
}

var readerCases = []struct{ in, want, failure string }{
	{` [ ] `, "", ""},
	{`[{"data":{"a": 1.10,"a":1e400},"topic":["a","\u00fc"]}]`, `{"topic":["a","ü"],"data":"{\"a\": 1.10,\"a\":1e400}"}`, ""},
	{`{"topic":"a","data":null,"id":12345678901234567890,"key":null}`, `{"topic":["a"],"id":"12345678901234567890","data":"null"}`, ""},
	{`{"topic":"a\/b","data":"\ud83d\ude00\ud83d!"}`, "{\"topic\":[\"a/b\"],\"data\":\"😀\uFFFD!\"}", ""},
	{`{"topic":"a","key":"k","remove":true}`, `{"topic":["a"],"key":"k","data":"","remove":true}`, ""},
	{`{"topic":"a","end":true}`, `{"topic":["a"],"end":true}`, ""},
	{`{"topic":"a","end":true,"data":""}`, `{"topic":["a"],"data":"","end":true}`, ""},
	{`{"topic":"a"}`, "", "data is missing"},
	{`{"topic":[],"data":1}`, "", "topic is missing"},
	{`{"topic":[["a"]],"data":1}`, "", "topic must be"},
	{`{"topic":"a","t\u006fpic":"b","data":1}`, "", "topic is given twice"},
	{`{"topic":"a","data":1,"end":"false"}`, "", "end must be true or false"},
	{`{"topic":"a","data":1,"id":{}}`, "", "id must be"},
	{`{"\u001b":1}`, "", `\x1b is not a field`},
	{`{"topic":"a","data":NaN}`, "", "invalid JSON at byte offset 20"},
	{`{"topic":"a","data":1`, "", "unexpected EOF"},
	{`[[]]`, "", "must be a JSON object"},
}

func TestReader(t *testing.T) {
	for _, c := range readerCases {
		got, failure := rewrite(t, strings.NewReader(c.in))
		if strings.TrimSpace(got) != c.want || !strings.Contains(failure, c.failure) || (failure == "") != (c.failure == "") {
			t.Errorf("%s: got %s, error %q", c.in, got, failure)
		}
	}
}

func FuzzReader(f *testing.F) {
	for _, c := range readerCases {
		f.Add(c.in)
	}
	f.Fuzz(func(t *testing.T, in string) {
		if !utf8.ValidString(in) {
			return
		}
		lines, _ := rewrite(t, strings.NewReader(in))
		if split, _ := rewrite(t, iotest.OneByteReader(strings.NewReader(in))); split != lines {
			t.Fatalf("whole %q, byte by byte %q", lines, split)
		}
		if again, failure := rewrite(t, strings.NewReader(lines)); again != lines || failure != "" {
			t.Fatalf("%q is read back as %q, error %q", lines, again, failure)
		}
	})
}
