package link

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/flate"
)

// A link compresses if both sides say so in their headers. Its frames then travel in groups: all that is written at once is a group.
// A group begins with a varint: the length of its text, doubled, plus 1 if it is compressed. Then
//
//   - the text follows as it is, or
//   - a second varint, and so many bytes of deflate blocks (RFC 1951), the last one stored and empty. They may refer to the text of
//     compressed groups before. So each direction is one deflate stream, and an event is compressed by its likeness to earlier ones of
//     any topic.
//
// The sender chooses for each group. It compresses everything between regions, and elsewhere only batches (Link.far, batchSize).
//
// A compressor with memory compresses best, but takes a megabyte. So there are at most maxCompressors, and a link has one only while it
// is busy. Other links compress without memory, with the last text as a dictionary. BenchmarkLinkDeflate shows what each costs. The
// receiver need not know which it was.
//
// The receiver holds one frame and the inflater's window, since it inflates while it reads. It refuses a group that is longer than
// maxGroup, or that inflates more than maxInflation times.
const (
	maxGroup       = 64 << 10        // bytes of text
	maxGroupHeader = 6               // two varints up to 4 * maxGroup
	minGroup       = 64              // shorter text, such as pings, is not worth compressing
	maxInflation   = 200             // text that compresses better is sent as it is
	dictionarySize = 4 << 10         // of compressors without memory: more costs time and saves little
	maxCompressors = 32              // with memory
	compressorIdle = 1 * time.Second // then a link gives its compressor back
)

var errInflation = errors.New("link: invalid compressed group")

// compressorPool has the compressors with memory that busy links share.
type compressorPool struct {
	mu   sync.Mutex // guards what follows; held for moments only
	free []*flate.Writer
	made int
}

// get returns a compressor, or nil if all are in use.
func (c *compressorPool) get() *flate.Writer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.free); n > 0 {
		w := c.free[n-1]
		c.free = c.free[:n-1]
		return w
	}
	if c.made == maxCompressors {
		return nil
	}
	w, err := flate.NewWriter(io.Discard, 7)
	if err != nil {
		return nil
	}
	c.made++
	return w
}

func (c *compressorPool) put(w *flate.Writer) {
	w.ResetDict(io.Discard, nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.free = append(c.free, w)
}

// deflater compresses what is written to a link. It is guarded by Link.out.
type deflater struct {
	w          io.Writer
	pool       *compressorPool // nil: never use a compressor with memory
	compressor *flate.Writer   // nil: this link has none now
	store      bool            // do not compress the next groups
	used       time.Time
	dictionary []byte // the last text that the other side's inflater has
	packed     bytes.Buffer
}

// Write sends frames in groups. It writes all or fails.
func (d *deflater) Write(b []byte) (int, error) {
	for text := range slices.Chunk(b, maxGroup) {
		if err := d.writeGroup(text); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func (d *deflater) writeGroup(text []byte) error {
	if d.store || len(text) < minGroup {
		return d.writeStored(text)
	}
	d.reserveHeader()
	if err := d.deflate(text); err != nil {
		return err
	}
	n := d.packed.Len() - maxGroupHeader
	if len(text) > n*maxInflation {
		d.release() // its memory has text that the other side will not get
		return d.writeStored(text)
	}
	d.dictionary = append(d.dictionary, text[max(0, len(text)-dictionarySize):]...)
	if over := len(d.dictionary) - dictionarySize; over > 0 {
		d.dictionary = append(d.dictionary[:0], d.dictionary[over:]...)
	}
	return d.writePacked(uint64(len(text))<<1|1, uint64(n))
}

func (d *deflater) writeStored(text []byte) error {
	d.reserveHeader()
	d.packed.Write(text)
	return d.writePacked(uint64(len(text)) << 1)
}

// reserveHeader makes room for a header. writePacked fills it in, and writes the group.
func (d *deflater) reserveHeader() {
	d.packed.Reset()
	var header [maxGroupHeader]byte
	d.packed.Write(header[:])
}

func (d *deflater) writePacked(numbers ...uint64) error {
	head := make([]byte, 0, maxGroupHeader)
	for _, n := range numbers {
		head = binary.AppendUvarint(head, n)
	}
	group := d.packed.Bytes()[maxGroupHeader-len(head):]
	copy(group, head)
	_, err := d.w.Write(group)
	return err
}

func (d *deflater) deflate(text []byte) error {
	d.used = time.Now()
	if d.compressor == nil && d.pool != nil {
		if d.compressor = d.pool.get(); d.compressor != nil {
			d.compressor.ResetDict(&d.packed, d.dictionary)
		}
	}
	if d.compressor == nil {
		return flate.StatelessDeflate(&d.packed, text, false, d.dictionary)
	}
	if _, err := d.compressor.Write(text); err != nil {
		return err
	}
	return d.compressor.Flush()
}

// releaseIdle frees what an idle link does not need.
func (d *deflater) releaseIdle(now time.Time) {
	if now.Sub(d.used) > compressorIdle {
		d.release()
		d.packed = bytes.Buffer{}
	}
}

func (d *deflater) release() {
	if d.compressor != nil {
		d.pool.put(d.compressor)
		d.compressor = nil
	}
}

// inflater reads the frames in a link's groups. It is owned by the link's reader.
type inflater struct {
	in     groupReader
	flate  io.Reader // nil: no compressed group has come yet
	left   int       // bytes of text left in this group
	stored bool      // this group is not compressed
}

// groupReader lets an inflater read one group and no further.
type groupReader struct {
	r      *bufio.Reader
	left   int    // bytes left in the group
	unread []byte // the end of the group before: the inflater reads its empty last block only when it is asked for more text
}

const maxTail = 8 // bytes: an end-of-block code of 15 bits, 3 bits of header, and the length 0 twice

func (g *groupReader) readTail() error {
	if len(g.unread)+g.left > maxTail {
		return errInflation
	}
	for ; g.left > 0; g.left-- {
		b, err := g.r.ReadByte()
		if err != nil {
			return err
		}
		g.unread = append(g.unread, b)
	}
	return nil
}

func (g *groupReader) Read(b []byte) (int, error) {
	if len(g.unread) > 0 {
		n := copy(b, g.unread)
		g.unread = g.unread[n:]
		return n, nil
	}
	if g.left == 0 {
		return 0, errInflation
	}
	n, err := g.r.Read(b[:min(len(b), g.left)])
	g.left -= n
	return n, err
}

func (g *groupReader) ReadByte() (byte, error) {
	if len(g.unread) > 0 {
		b := g.unread[0]
		g.unread = g.unread[1:]
		return b, nil
	}
	if g.left == 0 {
		return 0, errInflation
	}
	b, err := g.r.ReadByte()
	if err == nil {
		g.left--
	}
	return b, err
}

func newInflater(r *bufio.Reader) *inflater { return &inflater{in: groupReader{r: r}} }

func (i *inflater) Read(b []byte) (int, error) {
	if i.left == 0 {
		if err := i.readHeader(); err != nil {
			return 0, err
		}
	}
	b = b[:min(len(b), i.left)]
	if i.stored {
		n, err := i.in.r.Read(b)
		i.left -= n
		return n, err
	}
	n, err := i.flate.Read(b)
	i.left -= n
	switch {
	case err == io.EOF: // a final block, which relays never send
		return n, errInflation
	case err != nil:
		return n, err
	case i.left == 0:
		return n, i.in.readTail()
	}
	return n, nil
}

// readHeader reads a group's header.
func (i *inflater) readHeader() error {
	text, err := binary.ReadUvarint(i.in.r)
	if err != nil {
		return err
	}
	i.stored = text&1 == 0
	text >>= 1
	if text == 0 || text > maxGroup {
		return fmt.Errorf("%w: %d bytes of text, at most %d are allowed", errInflation, text, maxGroup)
	}
	if !i.stored {
		packed, err := binary.ReadUvarint(i.in.r)
		if err != nil {
			return err
		}
		if packed > 2*maxGroup || text > packed*maxInflation {
			return fmt.Errorf("%w: %d bytes would inflate to %d", errInflation, packed, text)
		}
		i.in.left = int(packed)
		if i.flate == nil {
			i.flate = flate.NewReader(&i.in)
		}
	}
	i.left = int(text)
	return nil
}
