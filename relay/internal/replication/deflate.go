package replication

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/flate"
)

// With DeflateHeader in request and response, the frames travel in groups, which may begin and end
// anywhere in a frame. A group is a varint, the length of its payload doubled, plus 1 if it is
// compressed; and then the payload. A compressed payload is a complete deflate stream (RFC 1951), whose
// dictionary is the last dictionaryBytes of the text of earlier compressed groups.
//
// So a stream keeps only that dictionary, at either end, where a compressor would take a megabyte.
const (
	// MaxGroup is the most text in a group, in bytes.
	MaxGroup = 64 << 10
	// GroupOverhead is by how many bytes a group can exceed its text.
	GroupOverhead = 3

	dictionaryBytes = 2 << 10
	leastCompressed = 128 // bytes; the compressor looks for no matches in shorter text
	deflateLevel    = 5
)

var errGroup = errors.New("malformed compressed group")

type dictionary []byte

func (d *dictionary) add(text []byte) {
	text = text[max(0, len(text)-dictionaryBytes):]
	kept := (*d)[max(0, len(*d)+len(text)-dictionaryBytes):]
	*d = append(append((*d)[:0], kept...), text...)
}

type compressor struct {
	writer *flate.Writer
	packed bytes.Buffer
}

var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, deflateLevel) // the level is valid
	return &compressor{writer: w}
}}

// A Deflater makes the groups of one stream.
type Deflater struct{ dictionary dictionary }

// AppendStored appends a group that is not compressed. text has at most MaxGroup bytes.
func AppendStored(dst, text []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))<<1), text...)
}

// Append is AppendStored, and compresses the text if that makes it shorter.
func (d *Deflater) Append(dst, text []byte) []byte {
	if len(text) < leastCompressed {
		return AppendStored(dst, text)
	}
	c := compressors.Get().(*compressor)
	defer compressors.Put(c)
	c.packed.Reset()
	c.writer.ResetDict(&c.packed, d.dictionary)
	_, _ = c.writer.Write(text) // into memory
	_ = c.writer.Close()
	if c.packed.Len() >= len(text) {
		return AppendStored(dst, text)
	}
	d.dictionary.add(text)
	return append(binary.AppendUvarint(dst, uint64(c.packed.Len())<<1|1), c.packed.Bytes()...)
}

type decompressor struct {
	reader io.ReadCloser
	packed bytes.Reader
	text   bytes.Buffer
}

var decompressors = sync.Pool{New: func() any { return &decompressor{reader: flate.NewReader(nil)} }}

// An Inflater reads the text of groups.
type Inflater struct {
	groups     *bufio.Reader
	dictionary dictionary
	text       []byte // of the last group, not read yet
}

// NewInflater returns an Inflater for the groups in r.
func NewInflater(r io.Reader) *Inflater { return &Inflater{groups: bufio.NewReaderSize(r, 512)} }

func (f *Inflater) Read(p []byte) (n int, err error) {
	for len(f.text) == 0 {
		if f.text, err = f.readGroup(); err != nil {
			return 0, err
		}
	}
	n = copy(p, f.text)
	f.text = f.text[n:]
	if len(f.text) == 0 {
		f.text = nil
	}
	return n, nil
}

func (f *Inflater) readGroup() ([]byte, error) {
	header, err := binary.ReadUvarint(f.groups)
	if err != nil {
		return nil, err
	}
	if header>>1 > MaxGroup {
		return nil, errGroup
	}
	payload := make([]byte, header>>1)
	if _, err := io.ReadFull(f.groups, payload); err != nil {
		return nil, err
	}
	if header&1 == 0 {
		return payload, nil
	}
	d := decompressors.Get().(*decompressor)
	defer decompressors.Put(d)
	d.packed.Reset(payload)
	d.text.Reset()
	_ = d.reader.(flate.Resetter).Reset(&d.packed, f.dictionary) // it cannot fail
	if n, err := d.text.ReadFrom(io.LimitReader(d.reader, MaxGroup+1)); err != nil || n > MaxGroup {
		return nil, errGroup
	}
	f.dictionary.add(d.text.Bytes())
	return bytes.Clone(d.text.Bytes()), nil
}
