package ringbuf

import (
	"bytes"
	"hash/maphash"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"freshet/ringbuf/internal/smallflate"
)

const (
	// pairTextPerSecond is how much text a Deflater compresses in pairs.
	pairTextPerSecond = 4 << 20
	// pairEffort is the fixed work for a pair, as bytes of text.
	pairEffort = 128
	// maxPairText bounds how long one call holds up an event loop.
	maxPairText = 1 << 20

	pairShare    = 8   // pairs take at most 1/pairShare of Compression.Memory
	pairOverhead = 256 // bytes of memory for a pair and its entry in the map, about
	pairsKept    = 2 * time.Second
)

// A pairCache has recent texts, each compressed against the one before it. They are found by content, so
// all streams that send the same two texts in a row share the work, whatever their topics, filter and pace.
type pairCache struct {
	byHash sync.Map // of *pair; writers hold mu
	budget *rate.Limiter

	mu       sync.Mutex // guards what follows
	held     int        // bytes that are reserved for byHash
	expiring bool       // a timer will clear byHash
}

type pair struct {
	before, text string

	compressed sync.Once // all event loops need a new event at the same moment
	blocks     []byte
}

var pairSeed = maphash.MakeSeed()

// DeflateAfter returns deflate blocks with a text, for a decoder whose output ends with before. The last is
// an empty stored block, and none is final. Calls with equal arguments share the result, which must not be changed.
//
// If before is not empty, each may have 2 KiB, and runs of three or more zero bytes mask what they have in
// common: the nth zero of the text is decoded as the byte that the decoder has for the nth zero of before.
// Without before, the text may have 1 MiB.
//
// The result is nil for other arguments, beyond 4 MiB of new text a second, and if there is no memory.
func (d *Deflater) DeflateAfter(before, text []byte) []byte {
	longest := maxPairText
	if len(before) > 0 {
		longest = smallflate.MaxText
	}
	if max(len(before), len(text)) > longest {
		return nil
	}
	hash := 31*maphash.Bytes(pairSeed, before) + maphash.Bytes(pairSeed, text)
	p := d.pairs.find(hash)
	if p == nil {
		p = d.addPair(hash, before, text)
	}
	if p == nil || p.before != string(before) || p.text != string(text) {
		return nil
	}
	p.compressed.Do(func() { p.blocks = d.compressPair(before, text) })
	return p.blocks
}

func (c *pairCache) find(hash uint64) *pair {
	found, _ := c.byHash.Load(hash)
	p, _ := found.(*pair)
	return p
}

// addPair returns nil if the budget or the memory is used up. Each stream that needs the pair asks again,
// so a scarce budget goes mostly to pairs with many viewers.
func (d *Deflater) addPair(hash uint64, before, text []byte) *pair {
	c := &d.pairs
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.find(hash)
	if p != nil {
		return p
	}
	size := pairOverhead + len(before) + 2*len(text) // the blocks are hardly ever longer than the text
	share := int(d.limit / pairShare)
	if size > share || !d.reserve(size) {
		d.refused.Add(1)
		return nil
	}
	if !c.budget.AllowN(time.Now(), len(text)+pairEffort) {
		d.release(size)
		d.hurried.Add(1)
		return nil
	}
	if c.held+size > share {
		d.clearPairs()
	}
	p = &pair{before: string(before), text: string(text)}
	c.byHash.Store(hash, p)
	c.held += size
	if !c.expiring {
		c.expiring = true
		time.AfterFunc(pairsKept, d.expirePairs)
	}
	return p
}

func (d *Deflater) expirePairs() {
	d.pairs.mu.Lock()
	defer d.pairs.mu.Unlock()
	d.pairs.expiring = false
	d.clearPairs()
}

// clearPairs needs pairs.mu.
func (d *Deflater) clearPairs() {
	d.pairs.byHash.Clear()
	d.release(d.pairs.held)
	d.pairs.held = 0
}

func (d *Deflater) compressPair(before, text []byte) []byte {
	k := d.borrowForText()
	defer d.giveBack(k)
	k.out = k.out[:0]
	k.reset(nil, len(text) <= smallflate.MaxText)
	if len(before) == 0 {
		k.compress(text)
	} else if blocks, ok := k.small.AppendMasked(k.out, before, text); ok {
		k.out = blocks
	} else {
		return nil
	}
	d.events.Add(1)
	d.text.Add(uint64(len(text)))
	d.bytes.Add(uint64(len(k.out)))
	return bytes.Clone(k.out)
}
