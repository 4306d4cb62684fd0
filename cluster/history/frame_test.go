package history

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"
)

// These bytes are on users' disks, and never change. Release b169046 wrote the first four.
func TestGoldenFrames(t *testing.T) {
	f := &file{number: 12, mark: mark{1, 2, 3, 4, 5, 6, 7, 8}, synced: fileSize{20, 36}}
	frame := func(r Record) []byte { return appendFrame(nil, f.mark, &r) }
	whole, folder := record("a", Whole, "1"), t.TempDir()
	must(t, manifestOf([]*file{f}).write(folder, false))
	manifest, err := os.ReadFile(filepath.Join(folder, "manifest"))
	must(t, err)
	for _, c := range []struct {
		name string
		got  []byte
		want string
	}{
		{"whole", frame(whole), "010203040506070804000000fb8df70302016131"},
		{"more", frame(record("a", More, "2")), "01020304050607080400000036f7857201016132"},
		{"gone", frame(record("a", Gone, "")), "0102030405060708030000001feb450a030161"},
		{"blank", frame(Record{}), "010203040506070802000000d27761f10000"},
		{"index entry", appendIndexEntry(nil, f.mark, &ExtendedRecord{whole, []byte("x")}, frame(whole), 300),
			"0102030405060708140000005ce57a030201612c0100000000000004000000fb8df70378"},
		{"manifest", manifest, "667265736865740a4b0000007e0cde880200" +
			hex.EncodeToString([]byte(`{"format":1,"files":{"0000000c-0102030405060708":{"data":20,"index":36}}}`))},
	} {
		if got := hex.EncodeToString(c.got); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}
