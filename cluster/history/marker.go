package history

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// The marker says whether the history lacks records that could not be written. It has to work on a
// full disk, so its space is allocated in advance and its state is its name.
const (
	markerReserve    = "reserve"    // nothing is missing
	markerIncomplete = "incomplete" // any topic may lack its newest records
	markerUnwritten  = "unwritten"  // the topics that it lists do: one frame, one topic a line

	markerSize = 64 << 10
)

// readMarker reads the marker's state into j.
func (j *Journal) readMarker() {
	for _, name := range []string{markerIncomplete, markerUnwritten, markerReserve} {
		b, err := os.ReadFile(filepath.Join(j.folder, name))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		j.marker = name
		if r, size := parseFrame(b); name == markerUnwritten && size > 0 {
			j.unwritten = strings.FieldsFunc(string(r.Text), func(r rune) bool { return r == '\n' })
		} else {
			j.incomplete = name != markerReserve
		}
		return
	}
}

// MarkIncomplete notes that any topic may lack records from now on. Call it when a write fails.
// Load reports it until MarkComplete is called.
func (j *Journal) MarkIncomplete() error { return j.renameMarker(markerIncomplete) }

// MarkUnwritten narrows MarkIncomplete to these topics. Call it last before Close. If their names
// take more than 64 KiB, every topic stays marked.
func (j *Journal) MarkUnwritten(topics []string) error {
	frame := appendFrame(nil, manifestMark, &Record{Kind: Whole, Text: []byte(strings.Join(topics, "\n"))})
	if err := j.MarkIncomplete(); err != nil || len(frame) > markerSize {
		return err
	}
	if err := writeAt(filepath.Join(j.folder, j.marker), frame, 0, true); err != nil {
		return err
	}
	return j.renameMarker(markerUnwritten)
}

// MarkComplete notes that everything is written, including the consequences of what Load reported.
func (j *Journal) MarkComplete() error {
	if j.hasDurableMarker(markerReserve) {
		return nil
	}
	if err := j.renameMarker(markerReserve); err != nil {
		return err
	}
	// Without the space, only MarkUnwritten may fail, which leaves every topic marked.
	_ = writeAt(filepath.Join(j.folder, j.marker), make([]byte, markerSize), 0, false)
	return nil
}

func (j *Journal) hasDurableMarker(name string) bool { return j.marker == name && !j.redo.marker }

func (j *Journal) renameMarker(name string) error {
	if j.hasDurableMarker(name) {
		return nil
	}
	path, err := filepath.Join(j.folder, name), os.ErrNotExist
	if j.marker != "" {
		err = os.Rename(filepath.Join(j.folder, j.marker), path)
	}
	if errors.Is(err, os.ErrNotExist) {
		err = writeAt(path, nil, 0, false)
	}
	if err != nil {
		return err
	}
	j.marker = name
	err = syncFolder(j.folder)
	j.redo.marker = err != nil
	return err
}
