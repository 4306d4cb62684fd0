package transform

import (
	"strings"
	"testing"
)

func TestChecksum(t *testing.T) {
	// The check value of CRC-32/ISO-HDLC, which has its highest bit set.
	if got := interpret(start(t, `{data: [("123456789", "", "é") | crc32]}`), "0"); got != "all tick [3421780262,0,235179326]" {
		t.Error(got)
	}
}

func TestInvalidFetchesAndMerges(t *testing.T) {
	for program, want := range map[string]string{
		`{data: crc32}`:                      "crc32 needs a string, not number",
		`{fetch: null}`:                      "fetch must be a string",
		`{fetch: "/", data: 1}`:              "an output of their own",
		`{fetch: "/"}`:                       "a message may have 1000 fetches", // each response asks for another
		`{key: 1, data: {}, merge: "never"}`: `merge must be true, false or "always"`,
		`{key: 1, data: {}, merge: {}}`:      `merge must be true, false or "always"`,
		`{data: {}, merge: "always"}`:        "merge needs a key",
	} {
		in := start(t, program)
		in.(*interpreter).SetFetch(func(string) ([]byte, error) { return []byte("0"), nil })
		if got := interpret(in, "0"); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, want) {
			t.Errorf("%s gives %s, want an error with %s", program, got, want)
		}
	}
}
