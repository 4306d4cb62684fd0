package ringbuf

import (
	"bytes"
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/flate"
	"golang.org/x/time/rate"

	"freshet/ringbuf/internal/smallflate"
)

// A Deflater compresses the events of any number of rings, within a limit of memory. Make one with
// NewDeflater.
type Deflater struct {
	// Static after construction.
	level     int
	window    int
	limit     int64
	minCoders int // their memory is always reserved
	maxCoders int // if there is memory

	used    atomic.Int64  // bytes of memory of compressed events and of coders
	events  atomic.Uint64 // compressed events
	text    atomic.Uint64 // their bytes before
	bytes   atomic.Uint64 // and after
	refused atomic.Uint64 // events for which there was no memory
	hurried atomic.Uint64 // events whose compression a reader did not wait for

	usedByTexts atomic.Int64 // the part of used that the results of Deflate take

	// fillTokens holds a token for each goroutine that compresses older events. There are fewer tokens than coders, so
	// that new events do not wait.
	fillTokens chan struct{}

	pairs pairCache // see DeflateAfter

	mu       sync.Mutex // guards what follows
	returned sync.Cond  // a coder has become idle
	coders   int
	loans    uint64
	idle     []*coder // least recently used first
}

// Compression configures a Deflater.
type Compression struct {
	// Level is the compression level of flate, 1 to 9. 0 = 7. Below 7, flate finds no repetitions in events under 128
	// bytes.
	Level int
	// Window is how far back an event can refer, in bytes of the topic's text, 512 to 32768. 0 = 4096. A new subscriber
	// first gets about that much text uncompressed. 32768 means 32767.
	Window int
	// Memory limits the memory of compressed events and of the coders, for all rings together, in bytes. 0 =
	// 64 MiB. Beyond it, events are sent uncompressed.
	Memory int
}

const (
	minWindow = 512
	maxWindow = 32 << 10 // of the deflate format

	// MostWindow is the largest window that a Deflater uses. It has 15 bits.
	MostWindow = maxWindow - 1
	minMemory  = 4 << 20 // for a few coders and some events

	defaultLevel = 7

	coderSize = 1 << 20 // memory of a coder at level 7 in bytes, about
	// Coders take at most 1/coderShare of Memory, or what minCoders need if that is more.
	coderShare = 4
)

// NewDeflater returns an error if a field of c is invalid.
func NewDeflater(c Compression) (*Deflater, error) {
	c.Level = cmp.Or(c.Level, defaultLevel)
	c.Window = cmp.Or(c.Window, 4096)
	c.Memory = cmp.Or(c.Memory, 64<<20)
	switch {
	case c.Level < 1 || c.Level > 9:
		return nil, fmt.Errorf("ringbuf: compression level is %d, not between 1 and 9", c.Level)
	case c.Window < minWindow || c.Window > maxWindow:
		return nil, fmt.Errorf("ringbuf: compression window is %d bytes, not between %d and %d", c.Window, minWindow, maxWindow)
	case c.Memory < minMemory:
		return nil, fmt.Errorf("ringbuf: compression memory is %d bytes, less than %d", c.Memory, minMemory)
	}
	d := &Deflater{level: c.Level, window: min(c.Window, MostWindow), limit: int64(c.Memory)}
	d.minCoders = min(max(2, runtime.GOMAXPROCS(0)), c.Memory/2/coderSize)
	d.maxCoders = max(d.minCoders, c.Memory/coderShare/coderSize)
	d.used.Store(int64(d.minCoders) * coderSize)
	d.pairs.budget = rate.NewLimiter(pairTextPerSecond, pairTextPerSecond)
	d.returned.L = &d.mu
	d.fillTokens = make(chan struct{}, d.minCoders/2)
	return d, nil
}

// DeflaterStats are the counts of a Deflater.
type DeflaterStats struct {
	Held    int64  // bytes of memory, including what is reserved for coders
	Events  uint64 // compressed events
	Text    uint64 // their bytes before
	Bytes   uint64 // and after
	Refused uint64 // events that were not compressed because the memory was used up
	Hurried uint64 // events that were not compressed because a reader did not wait for it
}

// Stats returns the counts since the Deflater was made.
func (d *Deflater) Stats() DeflaterStats {
	return DeflaterStats{
		Held:    d.used.Load(),
		Events:  d.events.Load(),
		Text:    d.text.Load(),
		Bytes:   d.bytes.Load(),
		Refused: d.refused.Load(),
		Hurried: d.hurried.Load(),
	}
}

// reserve takes n bytes of the memory, or returns false if there are not so many.
func (d *Deflater) reserve(n int) bool {
	if d.used.Add(int64(n)) > d.limit {
		d.used.Add(int64(-n))
		return false
	}
	return true
}

func (d *Deflater) release(n int) { d.used.Add(int64(-n)) }

// A coder is a flate writer. It remembers consecutive text of one ring: a dictionary, and the events that it has
// compressed since. A new dictionary costs several times what an event costs. So a coder that gets the next event of
// the same ring continues, until it remembers more text than the window.
type coder struct {
	writer     *flate.Writer
	out        []byte // the compressed event
	dictionary []byte // memory for it; the writer refers to it

	shared bool // by the rings that rarely need a coder

	// A shared coder needs a new dictionary for nearly every event, which costs small far less than writer.
	small     *smallflate.Encoder // nil = not needed yet
	usesSmall bool                // small remembers the text, and writer does not

	owner      *deflated // whose text it remembers; nil = none
	next       uint64    // sequence of the event with which it can continue
	remembered int       // bytes of text
}

// Write is called by the writer.
func (k *coder) Write(p []byte) (int, error) {
	k.out = append(k.out, p...)
	return len(p), nil
}

// reset makes the coder remember only a dictionary.
func (k *coder) reset(dictionary []byte, useSmall bool) {
	k.usesSmall, k.remembered = useSmall, len(dictionary)
	if !useSmall {
		k.writer.ResetDict(k, dictionary)
		return
	}
	if k.small == nil {
		k.small = new(smallflate.Encoder)
	}
	k.small.Reset(dictionary)
}

// compress appends blocks with the text to k.out. The last is an empty stored block (RFC 1951, section
// 3.2.4). After it the next event begins at a byte, and decoders return the text that they have.
func (k *coder) compress(text []byte) {
	k.remembered += len(text)
	if k.usesSmall {
		k.out = k.small.Append(k.out, text)
		return
	}
	_, _ = k.writer.Write(text) // writing to memory cannot fail
	_ = k.writer.Flush()
}

// borrow returns a coder for the event seq of owner, if possible the one that remembers the text before that event. If
// all coders are in use, it waits.
func (d *Deflater) borrow(owner *deflated, seq uint64) *coder {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.loans++
	since := d.loans - owner.lastLoan
	owner.lastLoan = d.loans
	for {
		for i := len(d.idle) - 1; i >= 0; i-- {
			if k := d.idle[i]; k.owner == owner && k.next == seq {
				k.shared = false
				return d.takeIdle(i)
			}
		}
		if d.coders < d.minCoders || d.coders < d.maxCoders && d.reserve(coderSize) {
			d.coders++
			k := &coder{}
			k.writer, _ = flate.NewWriter(k, d.level) // the level was checked
			return k
		}
		if len(d.idle) > 0 {
			return d.takeIdle(d.leastUseful(since))
		}
		d.returned.Wait()
	}
}

// takeIdle removes a coder from the idle ones.
func (d *Deflater) takeIdle(i int) *coder {
	k := d.idle[i]
	d.idle = append(d.idle[:i], d.idle[i+1:]...)
	return k
}

// leastUseful returns the idle coder that an owner gets if no coder remembers its text. since is how many coders were
// borrowed since the owner's last one.
//
// If that is at most the number of coders, the owner is busy: it will find this coder again next time. It gets the one
// that was used least recently. Otherwise another owner will use the coder before this one comes back. Such owners
// share one coder, which stays in the processor's cache, and leave the others to busy owners.
func (d *Deflater) leastUseful(since uint64) int {
	if since > uint64(d.coders) {
		for i, k := range slices.Backward(d.idle) {
			if k.shared {
				return i
			}
		}
	}
	d.idle[0].shared = since > uint64(d.coders)
	return 0
}

// giveBack makes a coder idle.
func (d *Deflater) giveBack(k *coder) {
	const mostKept = 64 << 10 // bytes
	if cap(k.out) > mostKept {
		k.out = nil
	}
	d.mu.Lock()
	d.idle = append(d.idle, k)
	d.mu.Unlock()
	d.returned.Signal()
}

// encode compresses the event seq of owner's ring, of which v is a view. The result begins with the heartbeats before
// the event, each in a block of its own. Then comes a run of deflate blocks that ends at a byte. No block is final (RFC
// 1951, section 3.2). To decode the run, a reader needs the last need bytes of the log before the event, heartbeats
// included; need is at most the window. The result is valid until the next call.
func (d *Deflater) encode(k *coder, owner *deflated, v *view, seq uint64) (out []byte, need int) {
	s, i := v.entry(seq)
	text, heartbeats := s.text(i), s.heartbeats(i)
	window := int(owner.window.Load())
	mayMatchBlank := owner.wideFrom.Load() != 0 && bytes.IndexByte(text, blank) >= 0
	fitsSmall := len(text) <= smallflate.MaxText && window <= smallflate.MaxHistory && d.level <= defaultLevel
	continues := k.owner == owner && k.next == seq && k.remembered <= window && heartbeats == 0
	if mayMatchBlank {
		k.reset(nil, k.shared && fitsSmall)
	} else if !continues || k.usesSmall && !fitsSmall {
		size := dictionarySize(window)
		k.dictionary = slices.Grow(k.dictionary[:0], size)
		k.reset(v.textBefore(k.dictionary[:size], owner, seq), k.shared && fitsSmall)
	}
	need = k.remembered
	k.out = append(k.out[:0], owner.formAfter(seq-1).blocks.times(heartbeats)...)
	k.compress(text)
	k.owner, k.next = owner, seq+1
	d.events.Add(1)
	d.text.Add(uint64(len(text)))
	d.bytes.Add(uint64(len(k.out)))
	return k.out, need
}

// dictionarySize returns the length of a dictionary. The rest of the window is for events that follow it.
func dictionarySize(window int) int { return window * 5 / 8 }

// textBefore returns the text of the compressed log before the event seq, as much as fits in buf. It fills buf from the
// end. The text begins at the oldest event that v has, or after a silence with MostHeartbeats.
func (v *view) textBefore(buf []byte, owner *deflated, seq uint64) []byte {
	free := len(buf)
	add := func(text []byte) {
		n := min(free, len(text))
		free -= n
		copy(buf[free:], text[len(text)-n:])
	}
	s, i := v.entry(seq)
	for free > 0 && seq > v.segs[0].first && s.heartbeats(i) < MostHeartbeats {
		add(owner.formAfter(seq - 1).dictionary.times(s.heartbeats(i)))
		seq--
		s, i = v.entry(seq)
		add(s.text(i))
	}
	return buf[free:]
}
