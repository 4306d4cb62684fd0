package delta

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"pgregory.net/rapid"
)

// document returns a match with so many players, of about 170 bytes each. The clock and a number of
// one player depend on second.
func document(players, second int) []byte {
	text := fmt.Appendf(nil, `{"match":42,"clock":"%d:%02d","players":[`, second/60, second%60)
	for i := range players {
		passes := i * 7 % 50
		if i == players/2 {
			passes = second
		}
		text = fmt.Appendf(text, `{"number":%d,"name":"Spieler Nº %d","position":"midfield","goals":0,"assists":0,"shots":0,`+
			`"passes":%d,"tackles":0,"fouls":0,"cards":[],"onPitch":true,"rating":6.5},`, i, i, passes)
	}
	return append(text[:len(text)-1], "]}"...)
}

func roundTrip(t interface{ Fatalf(string, ...any) }, base, target []byte) []byte {
	d := Append(nil, base, target)
	if got, err := Apply(nil, base, d, len(target)); err != nil || !bytes.Equal(got, target) {
		t.Fatalf("%q turns %q into %q, want %q: %v", d, base, got, target, err)
	}
	if utf8.Valid(target) && !utf8.Valid(d) {
		t.Fatalf("the delta %q is not text", d)
	}
	return d
}

func TestSmallChangesAreSmall(t *testing.T) {
	for second := range 1200 { // both numbers change their length
		if d := roundTrip(t, document(100, second), document(100, second+1)); len(d) > 64 {
			t.Fatalf("second %d takes %d bytes: %q", second, len(d), d)
		}
	}
	base := document(100, 0)
	zeros := bytes.Repeat([]byte("0,"), 8000)
	for name, c := range map[string][2][]byte{
		"inserted":   {base, slices.Concat(base[:3000], []byte("new text"), base[3000:])},
		"unchanged":  {base, base},
		"swapped":    {base, slices.Concat(base[9000:], base[:9000])},
		"shortened":  {base, slices.Concat(base[:3000], base[12000:])},
		"repetitive": {zeros, slices.Concat(zeros[:5000], []byte("17,"), zeros[5002:])},
	} {
		if d := roundTrip(t, c[0], c[1]); len(d) > 64 {
			t.Errorf("%s takes %d bytes: %q", name, len(d), d)
		}
	}
}

func TestEdits(t *testing.T) {
	piece := rapid.SampledFrom([]string{"a", "ä", "å", "€", "😀", "😁", "\n", "0,0,0,0,0,0,0,0,", "a long and distinctive piece of text"})
	text := rapid.Map(rapid.SliceOfN(piece, 0, 40), func(pieces []string) string { return strings.Join(pieces, "") })
	rapid.Check(t, func(t *rapid.T) {
		var base, target string
		for range rapid.IntRange(0, 5).Draw(t, "edits") {
			same := text.Draw(t, "same")
			base, target = base+same+piece.Draw(t, "old"), target+same+piece.Draw(t, "new")
		}
		roundTrip(t, []byte(base), []byte(target))
	})
}

func TestApplyRefuses(t *testing.T) {
	const base, valid = "hello, world", "9\n7@0,2:go16_OoJ;"
	for delta, want := range map[string]error{
		"":                                    ErrMalformed,
		"9\n7@0,2:go":                         ErrMalformed,
		valid + "x":                           ErrMalformed,
		"8\n7@0,2:go0;":                       ErrMalformed,
		"A\n7@0,2:go0;":                       ErrMalformed,
		"9\n7@0;":                             ErrMalformed,
		"9\n9:go":                             ErrMalformed,
		"9\n00000007@0,2:go0;":                ErrMalformed,
		"9\n7@6,2:go0;":                       ErrBase,
		strings.Replace(valid, "@0", "@1", 1): ErrBase,
	} {
		if got, err := Apply([]byte("kept"), []byte(base), []byte(delta), 100); !errors.Is(err, want) || string(got) != "kept" {
			t.Errorf("%q: %q, %v; want %v", delta, got, err, want)
		}
	}
	if got, err := Apply(nil, []byte(base), []byte(valid), 9); err != nil || string(got) != "hello, go" {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := Apply(nil, []byte(base), []byte(valid), 8); err == nil || !strings.Contains(err.Error(), "the limit is 8") {
		t.Errorf("above the limit: %v", err)
	}
}

func TestDecoderOfTheManual(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not here: make tools installs it")
	}
	program, err := os.ReadFile("../../docs/examples/apply_delta.py")
	if err != nil {
		t.Fatal(err)
	}
	base, target := document(5, 9), append(document(5, 10), "\n3:é;"...)
	apply := func(base []byte) ([]byte, error) {
		const call = "import sys; sys.stdout.buffer.write(apply_delta(*map(bytes.fromhex, sys.argv[1:])))"
		return exec.Command("python3", "-c", string(program)+call, hex.EncodeToString(base), hex.EncodeToString(Append(nil, document(5, 9), target))).Output()
	}
	if got, err := apply(base); err != nil || !bytes.Equal(got, target) {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := apply(bytes.ToUpper(base)); err == nil {
		t.Errorf("another base yields %q", got)
	}
}

func FuzzDelta(f *testing.F) {
	f.Add(document(3, 9), document(3, 10))
	f.Add([]byte("hello, world"), []byte("9\n7@0,2:go0;"))
	f.Fuzz(func(t *testing.T, base, other []byte) {
		roundTrip(t, base, other)
		if got, _ := Apply(nil, base, other, 1<<16); len(got) > 1<<16 {
			t.Errorf("the result has %d bytes", len(got))
		}
	})
}

// BenchmarkAppend compares the encoding of a 17 KB document with that of a larger one and of
// unrelated ones. Each ratio should stay below 12.
func BenchmarkAppend(b *testing.B) {
	small, next := document(100, 99), document(100, 100)
	random := rand.New(rand.NewPCG(1, 1))
	noise := func(alphabet string) []byte {
		text := make([]byte, len(small))
		for i := range text {
			text[i] = alphabet[random.IntN(len(alphabet))]
		}
		return text
	}
	cases := []struct {
		name         string
		base, target []byte
		took         time.Duration
	}{
		{name: "17KB", base: small, target: next},
		{name: "10x", base: document(1000, 99), target: document(1000, 100)},
		{name: "unrelated", base: small, target: noise(digits)},
		{name: "unrelated-bits", base: noise("01"), target: noise("01")},
	}
	var d []byte
	for b.Loop() {
		for i := range cases {
			c, start := &cases[i], time.Now()
			d = Append(d[:0], c.base, c.target)
			c.took += time.Since(start)
		}
	}
	b.ReportMetric(float64(cases[0].took)/float64(b.N), "ns/op")
	b.ReportMetric(float64(len(Append(nil, small, next))), "bytes")
	for _, c := range cases[1:] {
		b.ReportMetric(float64(c.took)/float64(cases[0].took), c.name+"/17KB")
	}
}
