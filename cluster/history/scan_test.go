package history

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// verify returns each topic's records as "text+extension;", with texts cut to ten bytes.
func verify(t testing.TB, folder string) (map[string]string, Report) {
	t.Helper()
	found := map[string]string{}
	report, err := Verify(folder, func(r ExtendedRecord) error {
		found[r.Topic] += fmt.Sprintf("%.10s+%s;", r.Text, r.Extension)
		return nil
	})
	must(t, err)
	return found, report
}

// threeFiles returns a closed journal with the topics a, b and c, each in a file of its own.
func threeFiles(t testing.TB) *Journal {
	j, _, _ := open(t, t.TempDir())
	defer j.Close()
	for i, topic := range []string{"a", "b", "c"} {
		must(t, j.Append([]ExtendedRecord{{record(topic, Whole, "1"), []byte("secret")}, {record(topic, More, "2"), []byte("y")}}))
		j.files[i].sealed = true
	}
	return j
}

// Whichever file is cut, changed or deleted, the report names that file, and exactly the topics
// that differ.
func TestEveryFaultIsReported(t *testing.T) {
	j := threeFiles(t)
	want, _ := verify(t, j.folder)
	for _, path := range slices.Concat(j.files[0].paths(), j.files[2].paths(), []string{filepath.Join(j.folder, manifestName)}) {
		whole, err := os.ReadFile(path)
		must(t, err)
		name := filepath.Base(path)
		check := func(fault string, b []byte) {
			if os.Remove(path); b != nil {
				must(t, os.WriteFile(path, b, 0o600))
			}
			found, report := verify(t, j.folder)
			for topic := range want {
				if _, lost := report.Losses[topic]; lost != (found[topic] != want[topic]) {
					t.Fatalf("%s %s: found %v, report %+v", name, fault, found, report)
				}
			}
			if name != manifestName && !slices.Equal(report.DamagedFiles, []string{name}) {
				t.Fatalf("%s %s: report %+v", name, fault, report)
			}
		}
		check("deleted", nil)
		for at := range whole {
			check(fmt.Sprint("cut at ", at), whole[:at])
			flipped := slices.Clone(whole)
			flipped[at] ^= 1 << (at % 8)
			check(fmt.Sprint("flipped at ", at), flipped)
		}
		must(t, os.WriteFile(path, whole, 0o600))
	}
}

// A slow copy of a running relay lacks files together with their indexes.
func TestMissingFileAndIndex(t *testing.T) {
	for i, suspects := range []int{0, 1, 2} {
		j := threeFiles(t)
		j.files[i].remove()
		for range 2 { // a start does not destroy the evidence
			if _, report := verify(t, j.folder); !report.Unattributed || len(report.Losses) != suspects {
				t.Errorf("without file %d: %+v", i, report)
			}
			again, _, _ := open(t, j.folder)
			again.Close()
		}
	}
}

func TestInterruptedWriteIsNoDamage(t *testing.T) {
	j, _, _ := open(t, t.TempDir())
	write(t, j, record("a", Whole, "1"))
	before, size := manifestOf(j.files), j.Size()
	write(t, j, record("a", More, "interrupted"), record("b", Whole, "interrupted"))
	j.Close()
	must(t, errors.Join(before.write(j.folder, false), os.Truncate(j.files[0].path, size+5)))
	j, _, _ = open(t, j.folder)
	defer j.Close()
	write(t, j, record("a", More, strings.Repeat("2", 100)))
	if found, report := verify(t, j.folder); found["a"] != "1+;2222222222+;" || len(report.Losses)+len(report.DamagedFiles) > 0 {
		t.Errorf("found %v, report %+v", found, report)
	}
}

// A release without side files appends records and deletes the oldest file.
func TestRollbackIsNoDamage(t *testing.T) {
	j := threeFiles(t)
	newest, rewritten := j.files[2], record("a", Whole, "3")
	must(t, writeAt(newest.path, appendFrame(nil, newest.mark, &rewritten), newest.size, false))
	must(t, os.Remove(j.files[0].path))
	j, _, _ = open(t, j.folder)
	defer j.Close()
	must(t, j.Append([]ExtendedRecord{{record("a", More, "4"), []byte("z")}}))
	found, report := verify(t, j.folder)
	if !maps.Equal(found, map[string]string{"a": "3+;4+z;", "b": "1+secret;2+y;", "c": "1+secret;2+y;"}) || len(report.Losses)+len(report.DamagedFiles) > 0 {
		t.Errorf("found %v, report %+v", found, report)
	}
}

func TestEraseCoversTheIndex(t *testing.T) {
	j, _, _ := open(t, threeFiles(t).folder)
	defer j.Close()
	write(t, j, record("b", Whole, "erased"))
	must(t, j.Erase([]string{"b"}))
	if b, err := os.ReadFile(j.files[1].indexPath()); err != nil || strings.Contains(string(b), "secret") {
		t.Errorf("the index has %q, %v", b, err)
	}
	if found, report := verify(t, j.folder); found["b"] != "erased+;" || len(report.Losses)+len(report.DamagedFiles) > 0 {
		t.Errorf("found %v, report %+v", found, report)
	}
}

func TestNewerManifest(t *testing.T) {
	folder, newer := t.TempDir(), record("", Whole, `{"files":["of another type"],"format":2}`)
	must(t, writeAt(filepath.Join(folder, manifestName), appendFrame(nil, manifestMark, &newer), 0, false))
	if _, err := Open(folder); !errors.Is(err, ErrNewerFormat) || !errors.Is(CheckFormat(folder), ErrNewerFormat) {
		t.Errorf("Open returns %v", err)
	}
}

// The copy is so slow that the relay deletes every file before the first is read.
func TestSlowBackup(t *testing.T) {
	j, _, _ := open(t, threeFiles(t).folder)
	defer j.Close()
	want, _ := verify(t, j.folder)
	snapshot, err := openSnapshot(j.folder)
	must(t, err)
	defer snapshot.closeSnapshot()
	write(t, j, record("c", More, strings.Repeat("x", minFileSize)))
	write(t, j, record("a", Whole, "new"), record("b", Gone, ""), record("c", Whole, "new"))
	if len(j.files) != 1 {
		t.Fatalf("%d files are left", len(j.files))
	}
	target := filepath.Join(t.TempDir(), "backup")
	must(t, snapshot.copySnapshot(t.Context(), target))
	if found, report := verify(t, target); !maps.Equal(found, want) || len(report.DamagedFiles) > 0 || !report.Incomplete {
		t.Errorf("found %v, report %+v", found, report)
	}
	if err := Backup(t.Context(), j.folder, target); err == nil {
		t.Error("a backup has replaced another")
	}
}

// A release without side files is in the middle of a write.
func TestVerifyDuringWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder, f, r := t.TempDir(), &file{number: 1, mark: mark{1}}, record("a", Whole, "1")
		path, frame := filepath.Join(folder, f.name()), appendFrame(nil, f.mark, &r)
		must(t, writeAt(path, frame[:headSize], 0, false))
		time.AfterFunc(time.Millisecond, func() { _ = writeAt(path, frame, 0, false) })
		if found, report := verify(t, folder); found["a"] != "1+;" || len(report.DamagedFiles) > 0 {
			t.Errorf("found %v, report %+v", found, report)
		}
	})
}

// The fuzzer's bytes get valid frames, so that they reach the parsers behind the checksums.
func FuzzSideFiles(f *testing.F) {
	j := threeFiles(f)
	first := j.files[0]
	f.Add(make([]byte, indexHeadSize+1), uint8(More), `{"format":1,"files":{"`+first.name()+`":{"data":-1,"index":9}}}`)
	f.Fuzz(func(t *testing.T, entry []byte, kind uint8, manifest string) {
		must(t, writeAt(first.indexPath(), appendFrame(nil, first.mark, &Record{"a", Kind(kind), entry}), 0, false))
		must(t, writeAt(filepath.Join(j.folder, manifestName), appendFrame(nil, manifestMark, &Record{Text: []byte(manifest)}), 0, false))
		report, err := Verify(j.folder, func(ExtendedRecord) error { return nil })
		if !errors.Is(err, ErrNewerFormat) && (err != nil || report.Topics != 3) {
			t.Errorf("%+v, %v", report, err)
		}
	})
}

// The file that a release without side files has deleted held all records of a forgotten topic.
func TestForgottenTopicInACompactedFileIsNoLoss(t *testing.T) {
	j, _, _ := open(t, t.TempDir())
	write(t, j, record("a", Whole, "1"), record("forgotten", Whole, "1"), record("forgotten", Gone, ""))
	j.files[0].sealed = true
	write(t, j, record("b", Whole, "1"))
	j.Close()
	newest, rewritten := j.files[1], record("a", Whole, "2")
	must(t, writeAt(newest.path, appendFrame(nil, newest.mark, &rewritten), newest.size, false))
	must(t, os.Remove(j.files[0].path))
	wantHistory(t, j.folder, map[string]string{"a": "2+;", "b": "1+;"})
}
