package access

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf16"
)

// lookEvery is how often files are checked for changes.
const lookEvery = 2 * time.Second

// A file is read again when it changes. If that fails, its old content stays valid.
type file struct {
	// static after construction
	key  string // the setting that names the file
	path string
	take func(text []byte) error

	// owned by New, then by Run
	changed time.Time
	size    int64
	logged  string // the last failure
}

// read passes the file's content to take if the file has changed.
func (f *file) read() (changed bool, err error) {
	info, err := os.Stat(f.path)
	if err == nil && info.ModTime().Equal(f.changed) && info.Size() == f.size {
		return false, nil
	}
	var text []byte
	if err == nil {
		text, err = os.ReadFile(f.path)
	}
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err
	}
	if err == nil {
		f.changed, f.size = info.ModTime(), info.Size()
		err = f.take(toUTF8(text))
	}
	if err != nil && strings.Contains(f.path, "://") { // a mistyped URL
		return false, fmt.Errorf("%s: %s: %w", f.key, serverOf(f.path), err)
	}
	mayLackScheme := !filepath.IsAbs(f.path) && strings.ContainsAny(f.path, "@?")
	if err != nil && info == nil && mayLackScheme {
		return false, fmt.Errorf("%s: %w (without https://, the value is the name of a file)", f.key, err)
	}
	if err != nil {
		return false, fmt.Errorf("%s: %s: %w", f.key, f.path, err)
	}
	return true, nil
}

// toUTF8 removes a BOM and converts UTF-16, which Windows PowerShell writes. Without a BOM, UTF-16
// shows in the zero byte of its first character.
func toUTF8(text []byte) []byte {
	var order binary.ByteOrder
	switch {
	case len(text) < 2:
	case text[0] == 0xff && text[1] == 0xfe, text[1] == 0:
		order = binary.LittleEndian
	case text[0] == 0xfe && text[1] == 0xff, text[0] == 0:
		order = binary.BigEndian
	}
	if order != nil {
		units := make([]uint16, len(text)/2)
		for i := range units {
			units[i] = order.Uint16(text[2*i:])
		}
		text = []byte(string(utf16.Decode(units)))
	}
	return bytes.TrimPrefix(text, []byte("\uFEFF"))
}

// look reads the file if it has changed. It logs a change, and each failure once.
func (f *file) look(log *slog.Logger) {
	changed, err := f.read()
	switch {
	case err != nil && err.Error() != f.logged:
		f.logged = err.Error()
		log.Error("changed file could not be read; its old content stays valid", "error", err)
	case changed:
		f.logged = ""
		log.Info("file was read again", "key", f.key, "path", f.path)
	}
}
