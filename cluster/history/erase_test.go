package history

import (
	"bytes"
	"errors"
	"os"
	"testing"
)

// The last record of a file is damaged while the journal is open. It names no topic that could be
// trusted, so any erasure overwrites it.
func TestEraseOfADamagedLastRecord(t *testing.T) {
	folder := t.TempDir()
	j, _, _ := open(t, folder)
	write(t, j, record("b", Whole, "kept"), record("a", Whole, "erased"), record("a", More, "a secret, and the end"))
	path := j.files[0].path
	damaged, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, bytes.Replace(damaged, []byte("the end"), []byte("damaged"), 1), 0o600))

	must(t, j.Erase([]string{"a"}))
	j.Close()
	text, err := os.ReadFile(path)
	must(t, err)
	if bytes.Contains(text, []byte("secret")) {
		t.Error("the secret is still on the disk")
	}
	j, found, _ := open(t, folder)
	defer j.Close()
	if found["a"] != "erased;" || found["b"] != "kept;" {
		t.Errorf("found %v, want a erased and b kept", found)
	}
}

// An erasure that has not seen every file must not be acknowledged.
func TestEraseWithAnUnreadableFile(t *testing.T) {
	j, _, _ := open(t, threeFiles(t).folder)
	defer j.Close()
	write(t, j, record("b", Gone, ""))
	must(t, os.Rename(j.files[1].path, j.files[1].path+"~"))
	if err := j.Erase([]string{"b"}); !errors.Is(err, ErrUnreadable) {
		t.Errorf("Erase returns %v, want ErrUnreadable", err)
	}
}
