package jsonseq

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// split returns "" for a value that is too large.
func split(text string, chunkSize, maxBytes int) (values []string) {
	s := Splitter{Max: maxBytes}
	add := func(value []byte) { values = append(values, string(value)) }
	for chunk := range slices.Chunk([]byte(text), chunkSize) {
		s.Write(chunk, add)
	}
	s.End(add)
	return values
}

func TestSplitter(t *testing.T) {
	for text, want := range map[string][]string{
		`{"a":1}{"b":[{}]},[2]`:            {`{"a":1}`, `{"b":[{}]}`, `[2]`},
		"\ufeff{\n}\r\n\x1e{}\n":           {"{\n}", `{}`},
		`{"a":"}\"\\"}{}`:                  {`{"a":"}\"\\"}`, `{}`},
		"1\nkeep alive\n\"{\"\n{}":         {`1`, `keep alive`, `"{"`, `{}`},
		"{\"a\":\"cut\n{\"b\":1\n{}":       {`{"a":"cut`, "{\"b\":1\n", `{}`},
		`["01234567890123456789",{}][1][2`: {"", `[1]`, `[2`},
	} {
		for _, size := range []int{1, 3, 100} {
			if got := split(text, size, 16); !slices.Equal(got, want) {
				t.Errorf("%q in chunks of %d: %q, want %q", text, size, got, want)
			}
		}
	}
}

func FuzzSplitter(f *testing.F) {
	f.Add(`{"a":["\\",{"b":null}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		if whole, bytewise := split(text, len(text)+1, 16), split(text, 1, 16); !slices.Equal(whole, bytewise) {
			t.Fatalf("%q, but byte by byte %q", whole, bytewise)
		}
		if value := strings.TrimSpace(text); json.Valid([]byte(value)) {
			if got := split(value+"\n"+value, 7, len(value)); !slices.Equal(got, []string{value, value}) {
				t.Fatalf("got %q", got)
			}
		}
	})
}
