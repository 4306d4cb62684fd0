package agree

import (
	"encoding/hex"
	"encoding/json"
	"flag"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// goldenMessage is one line of a golden file: a message's fields by name, and its bytes in hex.
type goldenMessage struct {
	Type   string
	Fields json.RawMessage
	Bytes  string
}

// checkGolden holds the codec to a file in both directions, and returns the kinds in it.
func checkGolden(t *testing.T, path string, protocols ...uint8) map[uint8]bool {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[uint8]bool{}
	for line := range strings.Lines(string(text)) {
		var golden goldenMessage
		if err := json.Unmarshal([]byte(line), &golden); err != nil {
			t.Fatal(err)
		}
		b, _ := hex.DecodeString(golden.Bytes)
		got, err := ParseMessage(b, 0)
		if err != nil || reflect.TypeOf(got).Name() != golden.Type {
			t.Fatalf("%s reads as %T, %v", golden.Type, got, err)
		}
		fields := reflect.New(reflect.TypeOf(got))
		if err := json.Unmarshal(golden.Fields, fields.Interface()); err != nil {
			t.Fatal(err)
		}
		want := fields.Elem().Interface().(Message)
		if d := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmp.Exporter(func(reflect.Type) bool { return true })); d != "" {
			t.Errorf("%s: %s", golden.Type, d)
		}
		for _, protocol := range protocols {
			if got := hex.EncodeToString(AppendMessageFor(nil, want, protocol)); got != golden.Bytes {
				t.Errorf("%s in protocol %d:\n got %s\nwant %s", golden.Type, protocol, got, golden.Bytes)
			}
		}
		seen[kinds[reflect.TypeOf(got)]] = true
	}
	return seen
}

// The codec of release b169046 wrote this file. It never changes.
func TestGoldenProtocol1(t *testing.T) {
	if seen := checkGolden(t, "testdata/protocol1.jsonl", Protocol1, Protocol2); len(seen) != lastProtocol1Kind {
		t.Errorf("the file has %d kinds, want %d", len(seen), lastProtocol1Kind)
	}
	for _, m := range everyMessage() {
		if b := AppendMessageFor(nil, m, Protocol1); len(b) > 0 {
			if _, err := ParseMessage(b, 0); err != nil || b[0] > lastProtocol1Kind {
				t.Errorf("%T goes to an outdated relay as %x: %v", m, b, err)
			}
		}
	}
}

var updateGolden = flag.Bool("golden.update", false, "rewrite testdata/protocol2.jsonl")

// The codecs of these releases wrote the files. They never change.
func TestGoldenRelease2(t *testing.T) {
	for _, release := range []string{"0.2.0", "0.3.0", "0.7.0"} {
		if seen := checkGolden(t, "testdata/protocol2-"+release+".jsonl", Protocol2); len(seen) == 0 {
			t.Errorf("the file of %s is empty", release)
		}
	}
}

// The file has every message with optional fields, and every later kind. Adding a field leaves this
// test green; run it with -golden.update then. If it fails, a tag has changed its meaning.
func TestGoldenProtocol2(t *testing.T) {
	const path = "testdata/protocol2.jsonl"
	if *updateGolden {
		var text []byte
		for _, m := range everyMessage() {
			if b := AppendMessage(nil, m); b[0] > lastProtocol1Kind {
				fields, _ := json.Marshal(m)
				line, _ := json.Marshal(goldenMessage{reflect.TypeOf(m).Name(), fields, hex.EncodeToString(b)})
				text = append(append(text, line...), '\n')
			}
		}
		if err := os.WriteFile(path, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	seen := checkGolden(t, path, Protocol2)
	for what, kind := range kinds {
		if kind > lastProtocol1Kind && !seen[kind] {
			t.Errorf("%v has no golden bytes: run this test with -golden.update", what)
		}
	}
}

// The field that release 0.8.0 adds.
func TestGoldenSkip(t *testing.T) {
	if seen := checkGolden(t, "testdata/protocol2-skip.jsonl", Protocol2); len(seen) == 0 {
		t.Error("the file is empty")
	}
}

// The field that release 0.9.0 adds.
func TestGoldenSkipTime(t *testing.T) {
	if seen := checkGolden(t, "testdata/protocol2-skip-time.jsonl", Protocol2); len(seen) == 0 {
		t.Error("the file is empty")
	}
}

// The fields that release 0.9.0 adds. They are not exported, so the files above cannot hold them.
func TestGoldenAge(t *testing.T) {
	born := birth{time: 1_800_000_000_000, epoch: 7}
	for _, golden := range []struct {
		message Message
		bytes   string
	}{
		{Follow{Topic: "t", birth: born, unusedFor: 60_000}, "81017400000000460a000780a0f1c2b134070048060003e0d4030000000014"},
		{Enlist{Topic: "t", birth: born}, "890174000000000000460a000780a0f1c2b13407000000000c"},
		{Enlisted{Topic: "t", birth: born}, "8a0174000000460a000780a0f1c2b13407000000000c"},
		{Have{Topic: "t", birth: born}, "9001740000000000460a000780a0f1c2b13407000000000c"},
		{Seal{Topic: "t", unusedFor: 60_000}, "9301740048060003e0d4030000000008"},
		{Page{Topic: "t", Copy: Copy{born: born.time}}, "a301740000000000000000000000004709000680a0f1c2b134000000000b"},
	} {
		b := AppendMessage(nil, golden.message)
		if got := hex.EncodeToString(b); got != golden.bytes {
			t.Errorf("%T:\n got %s\nwant %s", golden.message, got, golden.bytes)
		}
		got, err := ParseMessage(b, 0)
		if d := cmp.Diff(golden.message, got, cmpopts.EquateEmpty(), cmp.Exporter(func(reflect.Type) bool { return true })); d != "" {
			t.Errorf("%T: %v %s", golden.message, err, d)
		}
	}
}
