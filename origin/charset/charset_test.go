package charset

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"
)

func TestConversion(t *testing.T) {
	for _, c := range []struct{ label, in, want string }{
		{"ISO-8859-1", "M\xfcller", "Müller"},
		{"Shift_JIS", "\x93\x8c\x8b\x9e", "東京"},
		{"Shift_JIS", "a\x93", "invalid Shift_JIS"},
		{"utf-16be", "\xd8\x3d\xde\x00\xff\xfd", "😀\uFFFD"},
		{"", BOM + "ü", "ü"},
		{"", BOM + "a\xfc", "invalid UTF-8 at byte offset 4"},
		{"", "\xff\xfea\x00\xfc\x00", "aü"},
		{"", "\xfe\xff\x00a", "a"},
		{"", "\xff\xfea\x00b", "invalid UTF-16"},
		{"", "😀", "😀"},
		{"", "", ""},
	} {
		r := iotest.OneByteReader(strings.NewReader(c.in))
		if c.label == "" {
			r = Detect(r)
		} else {
			r, _ = NewReader(r, c.label)
		}
		got, err := io.ReadAll(r)
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != c.want {
			t.Errorf("%q as %q: got %q, want %q", c.in, c.label, got, c.want)
		}
	}
}

// However the input is split, valid text passes, and an error has the first invalid byte's offset.
func FuzzValidator(f *testing.F) {
	for _, seed := range []string{"aü😀\uFFFD", "a\xf0\x9f\x98", "ü\xe2\x82a", "\xed\xa0\x80", "\xff\xfea"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		valid := len(in)
		for !utf8.Valid(in[:valid]) {
			valid--
		}
		half := len(in) / 2
		for _, source := range []io.Reader{
			iotest.DataErrReader(bytes.NewReader(in)), iotest.OneByteReader(bytes.NewReader(in)),
			io.MultiReader(bytes.NewReader(in[:half]), bytes.NewReader(in[half:])),
		} {
			got, err := io.ReadAll(&validator{source: source})
			invalid, failed := errors.AsType[*InvalidError](err)
			if failed != (valid < len(in)) || failed && invalid.Offset != int64(valid) || !bytes.HasPrefix(got, in[:valid]) {
				t.Fatalf("got %q, %v; %d bytes are valid", got, err, valid)
			}
		}
		if got, err := io.ReadAll(Detect(bytes.NewReader(in))); err == nil && !utf8.Valid(got) {
			t.Fatalf("Detect yields %q", got)
		}
	})
}
