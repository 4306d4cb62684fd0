package history

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"time"
)

// A new file begins when the newest has an eighth of all bytes, within these limits. So there are few files, and the oldest is soon
// deleted.
const (
	minFileSize = 1 << 20
	maxFileSize = 64 << 20
)

const (
	maxIdleBuffer   = 8 << 20   // bytes kept between writes
	maxPendingIndex = 256 << 10 // bytes of index entries that wait for a sync
	maxCopiedText   = 1 << 20   // bytes; copying a longer text takes longer than writing it, and commits wait
)

// indexInterval is how often Put writes the index for records that do not need it. So only a busy
// relay has unindexed records, and few of its writes take a second system call.
const indexInterval = 25 * time.Millisecond

// An Addition is a record for Put.
type Addition struct {
	ExtendedRecord
	// NeedsExtension says that the record is wrong without its extension. Otherwise a crash before
	// the next sync may drop the extension, and that is not reported.
	NeedsExtension bool
}

// Write appends records, and returns when they are on disk. After an error all of them count as lost: write their topics whole.
func (j *Journal) Write(records []Record) error {
	extended := make([]ExtendedRecord, len(records))
	for i, r := range records {
		extended[i].Record = r
	}
	return j.Append(extended)
}

// Append is Write for records with extensions.
func (j *Journal) Append(records []ExtendedRecord) error {
	if len(records) == 0 {
		return nil
	}
	additions := make([]Addition, len(records))
	for i, r := range records {
		additions[i] = Addition{r, len(r.Extension) > 0}
	}
	if err := j.Put(additions); err != nil {
		return err
	}
	return j.syncNow(nil)
}

// Put appends records without a sync: they survive the process, but not yet a power failure. After
// an error all of them count as lost: write their topics whole.
func (j *Journal) Put(records []Addition) error {
	if len(records) == 0 {
		return nil
	}
	if err := j.open(); err != nil {
		return err
	}
	f := j.files[len(j.files)-1]
	data, index := j.buf[:0], j.index
	indexFirst := len(index) > maxPendingIndex || time.Since(j.indexedAt) >= indexInterval
	j.offsets = j.offsets[:0]
	var long []longText
	longBytes := 0
	for i := range records {
		r, start := &records[i], len(data)
		if r.NeedsExtension {
			data = appendHintedHead(data, f.mark, &r.Record)
			start += hintSize
			indexFirst = true
		} else {
			data = appendFrameHead(data, f.mark, &r.Record)
		}
		offset := f.size + int64(start+longBytes)
		j.offsets = append(j.offsets, offset)
		index = appendIndexEntry(index, f.mark, &r.ExtendedRecord, data[start:], offset)
		if len(r.Text) > maxCopiedText {
			long = append(long, longText{r.Text, len(data)})
			longBytes += len(r.Text)
		} else {
			data = append(data, r.Text...)
		}
	}
	j.buf = reuse(data)
	if err := j.writeFrames(f, data, long, index, indexFirst); err != nil {
		j.undoWrite(f)
		return err
	}
	for i := range records {
		j.track(&records[i].Record, place{f, j.offsets[i]})
		j.unsynced[records[i].Topic] = struct{}{}
		delete(j.redo.topics, records[i].Topic)
	}
	return nil
}

// reuse returns b emptied, or nil if it is too large to keep.
func reuse(b []byte) []byte {
	if cap(b) > maxIdleBuffer {
		return nil
	}
	return b[:0]
}

// A longText is a record's text that is written from the caller's memory.
type longText struct {
	text []byte
	at   int // where it belongs in the other bytes of the write
}

// writeData writes data and the long texts in it to the newest file, and returns where they end.
func (j *Journal) writeData(offset int64, data []byte, long []longText) (end int64, err error) {
	written := 0
	for _, l := range long {
		for _, part := range [...][]byte{data[written:l.at], l.text} {
			if _, err := j.out.WriteAt(part, offset); err != nil {
				return 0, err
			}
			offset += int64(len(part))
		}
		written = l.at
	}
	n, err := j.out.WriteAt(data[written:], offset)
	return offset + int64(n), err
}

// writeFrames appends data and its long texts to the newest file. index is j.index and their entries.
func (j *Journal) writeFrames(f *file, data []byte, long []longText, index []byte, indexFirst bool) error {
	if indexFirst {
		if err := f.writeIndex(index); err != nil {
			return err
		}
	}
	end, err := j.writeData(f.size, data, long)
	if err != nil {
		return err
	}
	f.size = end
	f.dirty = true
	j.index = index
	if indexFirst {
		j.indexWritten(f)
	}
	return nil
}

// flushIndex writes the entries that wait.
func (j *Journal) flushIndex() error {
	if len(j.index) == 0 {
		return nil
	}
	f := j.files[len(j.files)-1]
	if err := f.writeIndex(j.index); err != nil {
		j.undoWrite(f)
		return err
	}
	j.indexWritten(f)
	return nil
}

func (f *file) writeIndex(entries []byte) error {
	return writeAt(f.indexPath(), entries, f.indexSize(), false)
}

// indexWritten notes that j.index is in the index of f.
func (j *Journal) indexWritten(f *file) {
	f.unsyncedIndex += int64(len(j.index))
	f.indexed = true
	j.index, j.indexedAt = reuse(j.index), time.Now()
}

// open opens the newest file, or a new one if that is large enough.
func (j *Journal) open() error {
	if n := len(j.files); n > 0 && !j.files[n-1].sealed && j.files[n-1].size < min(max(j.Size()/8, minFileSize), maxFileSize) {
		if j.out != nil {
			return nil
		}
		out, err := os.OpenFile(j.files[n-1].path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		j.out = out
		return nil
	}
	if err := j.flushIndex(); err != nil {
		return err
	}
	f := &file{number: 1}
	if n := len(j.files); n > 0 {
		f.number = j.files[n-1].number + 1
	}
	if _, err := rand.Read(f.mark[:]); err != nil {
		return err
	}
	f.path = filepath.Join(j.folder, f.name())
	out, err := os.OpenFile(f.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	j.closeNewest()
	j.out, j.files = out, append(j.files, f)
	return nil
}

// undoWrite removes what a failed write has left in a file, and the file if it is the newest and
// empty. It closes the file, since nobody knows what is on disk; the next write opens it again.
func (j *Journal) undoWrite(f *file) {
	f.truncate()
	j.closeNewest()
	if f.size == 0 && f == j.files[len(j.files)-1] && f.remove() {
		j.files = j.files[:len(j.files)-1]
	}
}
