package history

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestDeleteOldest(t *testing.T) {
	folder := t.TempDir()
	j, _, _ := open(t, folder)
	fillsAFile := strings.Repeat("x", minFileSize)
	put := func(records ...Record) {
		for _, r := range records {
			if err := j.Put([]Addition{{ExtendedRecord: ExtendedRecord{Record: r}}}); err != nil {
				t.Fatal(err)
			}
		}
	}
	put(record("busy", Whole, fillsAFile), record("quiet", Whole, "1"), record("busy", Whole, fillsAFile), record("busy", Whole, "2"))
	for range 2 { // the second file has the only copy of a topic
		if lost := j.DeleteOldest(); len(lost) > 0 || len(j.files) != 2 || j.files[0].missing {
			t.Fatalf("%d files are left and %q lost, want 2 and no loss", len(j.files), lost)
		}
	}
	write(t, j, record("quiet", Whole, "1"))
	if len(j.files) != 1 {
		t.Errorf("%d files are left after the rewrite, want 1", len(j.files))
	}
	j.Close()
	j, found, damaged := open(t, folder)
	defer j.Close()
	if found["quiet"] != "1;" || found["busy"] != "2;" || damaged != 0 {
		t.Errorf("found %q and %d damaged bytes", found, damaged)
	}
}

// Release 0.6.0 deleted data files that topics needed, and could die before it had rewritten those.
func TestDeletedDataFilesAreReported(t *testing.T) {
	folder := t.TempDir()
	j, _, _ := open(t, folder)
	fillsAFile := strings.Repeat("x", minFileSize)
	for _, topic := range []string{"first", "second"} {
		write(t, j, record(topic, Whole, "1"), record("busy", Whole, fillsAFile))
	}
	write(t, j, record("busy", Whole, "2"))
	lost := []string{"first", "second"}
	for _, f := range j.files[:2] {
		if err := os.Remove(f.path); err != nil {
			t.Fatal(err)
		}
	}
	j.Close()
	report, err := Verify(folder, func(ExtendedRecord) error { return nil })
	if got := slices.Sorted(maps.Keys(report.Losses)); err != nil || !slices.Equal(got, lost) {
		t.Errorf("losses are reported for %q, want %q; error: %v", got, lost, err)
	}
}

// Files are deleted oldest first, so one that stayed would keep all later ones.
func TestFileWithoutIndexIsDeleted(t *testing.T) {
	j, _, _ := open(t, threeFiles(t).folder)
	defer j.Close()
	oldest, second := j.files[0], j.files[1]
	must(t, os.Remove(oldest.indexPath()))
	write(t, j, record("a", Whole, "3"), record("b", Whole, "3"))
	for _, f := range []*file{oldest, second} {
		if _, err := os.Stat(f.path); !os.IsNotExist(err) {
			t.Errorf("%s was not deleted: %v", f.name(), err)
		}
	}
}
