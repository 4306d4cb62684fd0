package transcode

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"
)

func TestCharsets(t *testing.T) {
	const prolog = `<?xml version="1.0" encoding='ISO-8859-2'?>`
	for _, c := range []struct{ contentType, body, want string }{
		{"text/csv; charset=ISO-8859-1", "K\xf6ln \x80", "Köln €"},
		{`text/csv;x;Charset="latin-1"`, "\x84Fu\xdf\x93 caf\xe9", "„Fuß“ café"},
		{"text/event-stream;charset=ISO-8859-1", "Köln", "Köln"},
		{"application/json; charset=windows-1251", "\xc7\xe5\xed\xe8\xf2", "Зенит"},
		{"application/json; charset=windows-1251", "\ufeffЗенит", "\ufeffЗенит"},
		{"text/plain; charset=Shift_JIS", "\x93\x8c\x8b\x9e", "東京"},
		{"application/json; charset=utf-16be", "\x00[\x00]", "[]"},
		{"application/json", "\xff\xfe[\x00]\x00", "[]"},
		{"text/xml", prolog + "\xa3\xf3d\xbc", prolog + "Łódź"},
		{"text/xml; charset=utf-8", prolog + "Łódź", prolog + "Łódź"},
		{"text/xml", `<?xml version="1.0" encoding="UTF-16"?>ö`, `<?xml version="1.0" encoding="UTF-16"?>ö`},
		{"text/plain; charset=none", "Köln", "Köln"},
		{"", "<cut", "<cut"},
		{"", "", ""},
	} {
		for _, body := range []io.Reader{strings.NewReader(c.body), iotest.OneByteReader(strings.NewReader(c.body))} {
			if got, err := io.ReadAll(NewReader(body, c.contentType)); string(got) != c.want || err != nil {
				t.Errorf("%q as %s: %q, %v; want %q", c.body, c.contentType, got, err, c.want)
			}
		}
	}
}

func TestMessageIsNotHeldBack(t *testing.T) {
	body := io.MultiReader(strings.NewReader("\xe9\n"), iotest.ErrReader(io.ErrNoProgress))
	text := make([]byte, 100)
	if n, err := NewReader(body, "a/b; charset=latin1").Read(text); string(text[:n]) != "é\n" {
		t.Errorf("%q, %v", text[:n], err)
	}
}

func FuzzReader(f *testing.F) {
	f.Add("a/b; charset=gbk", "<?xml encoding='big5'?>\xff")
	f.Fuzz(func(t *testing.T, contentType, body string) {
		got, err := io.ReadAll(NewReader(strings.NewReader(body), contentType))
		if err != nil || string(got) != body && !utf8.Valid(got) {
			t.Errorf("%q, %v", got, err)
		}
	})
}
