package history

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// New records do not go into a damaged file: it may be missing, and they would cover up its losses.
func TestWritingAfterDamage(t *testing.T) {
	for name, damage := range map[string]func(*file) error{
		"missing data":    func(f *file) error { return os.Remove(f.path) },
		"truncated data":  func(f *file) error { return os.Truncate(f.path, f.size-1) },
		"truncated index": func(f *file) error { return os.Truncate(f.indexPath(), 1) },
	} {
		t.Run(name, func(t *testing.T) {
			j := threeFiles(t)
			must(t, damage(j.files[2]))
			j, _, _ = open(t, j.folder)
			put(t, j, "new", Whole, "1", true)
			put(t, j, "new", More, "2", false)
			j.Close()
			found, report := verify(t, j.folder)
			if lost := slices.Sorted(maps.Keys(report.Losses)); found["new"] != "1+x;2+;" || !slices.Equal(lost, []string{"c"}) {
				t.Errorf("found %v and losses of %v, want the new records and a loss of only c", found, lost)
			}
		})
	}
}

// A missing data file is reported as missing, not as so many damaged bytes.
func TestMissingFileHasNoDamagedBytes(t *testing.T) {
	j := threeFiles(t)
	must(t, os.Remove(j.files[1].path))
	if _, report := verify(t, j.folder); report.DamagedBytes != 0 || !report.Losses["b"].Records {
		t.Errorf("the report is %+v, want a loss of b and no damaged bytes", report)
	}
}

// Only the numbers of the other files tell of a file that went missing with its index and the manifest.
func TestMissingFileWithoutSideFiles(t *testing.T) {
	j := threeFiles(t)
	j.files[1].remove()
	must(t, os.Remove(filepath.Join(j.folder, manifestName)))
	if _, report := verify(t, j.folder); !report.Unattributed || !report.Losses["a"].Tail || len(report.Losses) != 1 {
		t.Errorf("the report is %+v, want that only a may lack its newest records", report)
	}
}

func TestTopicWithoutItsBeginning(t *testing.T) {
	j, _, _ := open(t, threeFiles(t).folder)
	write(t, j, record("a", More, "3"))
	j.Close()
	j.files[0].remove()
	if found, report := verify(t, j.folder); found["a"] != "3+;" || !report.Losses["a"].Records {
		t.Errorf("found %v, report %+v; want the last record of a, and a loss", found, report)
	}
}

// A release without side files has deleted the oldest file, and was killed as it began a new one.
func TestRollbackThatEndsWithAnEmptyFile(t *testing.T) {
	j := threeFiles(t)
	newest, rewritten := j.files[2], record("a", Whole, "3")
	must(t, writeAt(newest.path, appendFrame(nil, newest.mark, &rewritten), newest.size, false))
	must(t, os.Remove(j.files[0].path))
	empty := file{number: newest.number + 1}
	must(t, os.WriteFile(filepath.Join(j.folder, empty.name()), nil, 0o600))
	wantHistory(t, j.folder, map[string]string{"a": "3+;", "b": "1+secret;2+y;", "c": "1+secret;2+y;"})
}

func TestNewerManifestOfTheSameShape(t *testing.T) {
	folder := t.TempDir()
	must(t, (&manifest{Format: Format + 1}).write(folder, false))
	if _, err := Open(folder); !errors.Is(err, ErrNewerFormat) {
		t.Errorf("Open returns %v, want ErrNewerFormat", err)
	}
}
