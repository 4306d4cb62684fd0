package history

import (
	"errors"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// delayIndex makes the next index entries wait, as they do under load.
func delayIndex(j *Journal) { j.indexedAt = time.Now().Add(time.Hour) }

func put(t *testing.T, j *Journal, topic string, kind Kind, text string, needsExtension bool) {
	t.Helper()
	delayIndex(j)
	must(t, j.Put([]Addition{{ExtendedRecord{record(topic, kind, text), []byte("x")}, needsExtension}}))
}

func wantHistory(t *testing.T, folder string, want map[string]string, lost ...string) {
	t.Helper()
	found, report := verify(t, folder)
	if !maps.Equal(found, want) || !slices.Equal(slices.Sorted(maps.Keys(report.Losses)), lost) || len(report.DamagedFiles) > 0 {
		t.Errorf("found %v, report %+v; want %v and the losses %v", found, report, want, lost)
	}
}

// A kill loses no record and no extension that is needed. A power failure may, and that is reported.
func TestUnsyncedRecords(t *testing.T) {
	j, _, _ := open(t, t.TempDir())
	write(t, j, record("a", Whole, "1"))
	put(t, j, "b", Whole, "1", true)
	put(t, j, "a", More, "2", false)
	j.Close()
	wantHistory(t, j.folder, map[string]string{"a": "1+;2+;", "b": "1+x;"})
	must(t, os.Truncate(j.files[0].indexPath(), j.files[0].synced.Index))
	wantHistory(t, j.folder, map[string]string{"a": "1+;2+;", "b": "1+;"}, "b")
}

// Long texts are written apart from the frames around them. The index finds the records after them too.
func TestLongTextsAmongShortOnes(t *testing.T) {
	j, _, _ := open(t, t.TempDir())
	long := strings.Repeat("x", maxCopiedText+1)
	var additions []Addition
	var want []ExtendedRecord
	for i, text := range []string{"1", long, long + "y", "2", long + "z", "3"} {
		r := ExtendedRecord{record(string(rune('a'+i)), Whole, text), []byte("e")}
		additions = append(additions, Addition{r, i%2 == 1})
		want = append(want, r)
	}
	must(t, j.Put(additions[:5]))
	must(t, j.Put(additions[5:]))
	j.Close()
	report, err := Verify(j.folder, func(r ExtendedRecord) error {
		if len(want) == 0 || !reflect.DeepEqual(r, want[0]) {
			t.Fatalf("the record of %s has %d bytes and the extension %q", r.Topic, len(r.Text), r.Extension)
		}
		want = want[1:]
		return nil
	})
	must(t, err)
	if len(want) > 0 || len(report.Losses) > 0 || len(report.DamagedFiles) > 0 {
		t.Errorf("%d records are missing; report %+v", len(want), report)
	}
}

// Wherever a kill interrupts a write, nothing counts as lost, also after later writes.
func TestKillDuringPut(t *testing.T) {
	for written := range int64(hintSize + minFrame + len("b1")) {
		j, _, _ := open(t, t.TempDir())
		put(t, j, "a", Whole, "1", true)
		size := j.Size()
		put(t, j, "b", Whole, "1", true)
		j.Close()
		must(t, os.Truncate(j.files[0].path, size+written))
		j, _, _ = open(t, j.folder)
		put(t, j, "a", More, "2", false)
		j.Close()
		wantHistory(t, j.folder, map[string]string{"a": "1+x;2+;"})
	}
}

// Writes go on during a sync. It neither erases them, nor deletes a file on their account.
func TestPutDuringSync(t *testing.T) {
	j, _, _ := open(t, threeFiles(t).folder)
	defer j.Close()
	put(t, j, "b", Whole, "erased", false)
	s, err := j.BeginSync([]string{"b"})
	must(t, err)
	put(t, j, "a", Whole, "new", true)
	put(t, j, "b", More, "later", true)
	must(t, s.Run())
	if lost := j.EndSync(s); len(lost) > 0 || len(j.files) != 3 {
		t.Errorf("lost %v; %d files", lost, len(j.files))
	}
	must(t, j.syncNow(nil))
	if len(j.files) != 1 {
		t.Errorf("%d files are left", len(j.files))
	}
	wantHistory(t, j.folder, map[string]string{"a": "new+x;", "b": "erased+x;later+x;", "c": "1+secret;2+y;"})
}

// After a failed sync, all topics since the last good one are to be written again.
func TestFailedSync(t *testing.T) {
	j, _, _ := open(t, t.TempDir())
	defer j.Close()
	write(t, j, record("quiet", Whole, "1"), record("a", Whole, "1"))
	put(t, j, "a", More, "2", false)
	s, err := j.BeginSync(nil)
	must(t, err)
	put(t, j, "b", Whole, strings.Repeat("1", minFileSize), false)
	put(t, j, "c", Whole, "in a new file", true)
	path := j.files[0].path
	must(t, os.Rename(path, path+"~"))
	if err := s.Run(); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("Run returns %v", err)
	}
	must(t, os.Rename(path+"~", path))
	if lost := j.EndSync(s); !slices.Equal(lost, []string{"a", "b", "c"}) {
		t.Errorf("lost %v", lost)
	}
	write(t, j, record("a", Whole, "12"), record("b", Whole, "1"), record("c", Gone, ""))
	wantHistory(t, j.folder, map[string]string{"quiet": "1+;", "a": "12+;", "b": "1+;"})
}

// A missing file is not taken for the work of a release without side files, although the newest
// record is unindexed.
func TestMissingFileAfterKill(t *testing.T) {
	j, _, _ := open(t, threeFiles(t).folder)
	put(t, j, "c", More, "3", false)
	j.Close()
	must(t, os.Remove(j.files[0].path))
	wantHistory(t, j.folder, map[string]string{"b": "1+secret;2+y;", "c": "1+secret;2+y;3+;"}, "a")
}

// A sync says why the index cannot be written, and a later one catches up.
func TestUnwritableIndex(t *testing.T) {
	j, _, _ := open(t, t.TempDir())
	defer j.Close()
	put(t, j, "a", Whole, "1", false)
	index := j.files[0].indexPath()
	must(t, os.Mkdir(index, 0o700))
	if err := j.syncNow(nil); err == nil || !strings.Contains(err.Error(), index) {
		t.Errorf("the sync returns %v, want an error that names the index", err)
	}
	must(t, os.Remove(index))
	must(t, j.syncNow(nil))
	wantHistory(t, j.folder, map[string]string{"a": "1+x;"})
}

func TestWritingAfterAllTopicsAreGone(t *testing.T) {
	j, _, _ := open(t, t.TempDir())
	defer j.Close()
	put(t, j, "a", Whole, "1", true)
	put(t, j, "a", Gone, "", false)
	s, err := j.BeginSync(nil)
	must(t, err)
	put(t, j, "b", Whole, "1", true)
	must(t, s.Run())
	j.EndSync(s)
	wantHistory(t, j.folder, map[string]string{"b": "1+x;"})
}
