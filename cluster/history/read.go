package history

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// ErrUnreadable is returned if a file cannot be read.
var ErrUnreadable = errors.New("a file cannot be read")

// Read calls take for the newest whole record of each topic, and for those after it, in order. The bytes are valid until take returns. Call
// it once, before Write. It skips damage: damaged is the number of bytes that are not records. After an ErrUnreadable, close the journal:
// Write would replace what could not be read.
func (j *Journal) Read(take func(Record)) (damaged int64, err error) {
	report, err := j.Load(func(r ExtendedRecord) error {
		take(r.Record)
		return nil
	})
	return report.DamagedBytes, err
}

// Load is Read with extensions and a full report. A topic's loss is reported by every Load until
// the topic is written whole. If take returns an error, Load returns it and has changed no file.
func (j *Journal) Load(take func(ExtendedRecord) error) (Report, error) {
	report, err := j.replay(take)
	if err == nil {
		j.repair()
	}
	return report, err
}

func (j *Journal) replay(take func(ExtendedRecord) error) (Report, error) {
	var c contents
	report, err := j.scan(&c)
	if err != nil {
		return report, err
	}
	for _, f := range j.files {
		if err := j.read(f, &c); err != nil {
			return report, err
		}
		for at, r := range frames(c.data, f.mark) {
			first, known := j.whole[r.Topic]
			if !known || r.Kind == Gone || (place{f, int64(at.start)}).before(first) {
				continue
			}
			if err := take(ExtendedRecord{r, c.extensions[idOf(c.data, at)]}); err != nil {
				return report, err
			}
		}
	}
	return report, nil
}

// repair prepares the folder for writing. If the disk refuses, the next write reports that.
func (j *Journal) repair() {
	// The manifest comes first: it keeps the evidence of damage that is cut off below.
	if manifestOf(j.files).write(j.folder, len(j.compacted) > 0) == nil {
		for _, f := range j.compacted {
			os.Remove(f.indexPath())
		}
	}
	for _, f := range j.files {
		f.truncate()
		f.dirty = true // nobody has synced this cut, or what a killed process wrote
	}
}

// truncate cuts off what follows the last record, which the next one could otherwise complete.
func (f *file) truncate() {
	for path, size := range map[string]int64{f.path: f.size, f.indexPath(): f.indexSize()} {
		if info, err := os.Stat(path); err == nil && info.Size() > size && os.Truncate(path, size) != nil {
			f.sealed = true
		}
	}
}

// contents is a data file and its index in memory. Its buffers are reused for the next file.
type contents struct {
	data, index []byte
	entries     []indexEntry
	extensions  map[recordID][]byte
	indexIntact int64 // see parseIndex
}

func (j *Journal) read(f *file, c *contents) (err error) {
	c.data, c.index = c.data[:0], c.index[:0]
	if !f.missing {
		c.data, err = j.readFile(f.path, c.data)
	}
	if f.indexed && err == nil {
		c.index, err = j.readFile(f.indexPath(), c.index)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	c.entries, c.indexIntact = parseIndex(c.index, f.mark)
	c.extensions = make(map[recordID][]byte, len(c.entries))
	for _, e := range c.entries {
		c.extensions[e.id] = e.Extension
	}
	return nil
}

// readFile returns a file's bytes, in b if there is room.
func (j *Journal) readFile(path string, b []byte) (_ []byte, err error) {
	in, open := j.snapshot[path]
	if !open {
		if in, err = openSized(path); err != nil {
			return b[:0], err
		}
		defer in.Close()
	}
	b = slices.Grow(b[:0], int(in.size))[:in.size]
	n, err := in.ReadAt(b, 0)
	if err == io.EOF {
		err = nil
	}
	return b[:n], err
}
