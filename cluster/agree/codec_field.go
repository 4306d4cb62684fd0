package agree

import (
	"encoding/binary"
	"fmt"
	"math"
)

// coder writes to the end of buf, or reads buf from at on. Writing changes only buf, because entries are shared.
type coder struct {
	buf     []byte
	at      int
	reading bool
	ahead   int64 // by how much the sender's clock is ahead, in milliseconds
	err     error // the first error; what is read after it is meaningless

	columns []column // optional fields
}

func (c *coder) fail(what string) {
	if c.err == nil {
		c.err = fmt.Errorf("%w: %s at byte %d", ErrMessage, what, c.at)
	}
}

// fields writes or reads, in order, what the pointers point to.
func (c *coder) fields(pointers ...any) {
	for _, p := range pointers {
		c.field(p)
	}
}

func (c *coder) field(pointer any) {
	switch v := pointer.(type) {
	case *uint64:
		c.number(v)
	case *int64:
		c.signed(v)
	case *bool:
		c.flag(v)
	case *string:
		c.text(v)
	case *[]byte:
		c.bytes(v)
	case *Topic:
		c.text((*string)(v))
	case *Kind:
		c.small((*uint8)(v))
	case *State:
		c.small((*uint8)(v))
	case *Found:
		c.small((*uint8)(v))
	case *Outcome:
		c.small((*uint8)(v))
	case *Ending:
		at := max(int64(*v), -int64(*v))
		erased := v.Erased()
		c.time(&at)
		if c.flag(&erased); erased {
			at = -at
		}
		*v = Ending(at)
	case *RequestKind:
		c.small((*uint8)(v))

	case *Lineage:
		list(c, (*[]Span)(v), (*coder).span)
	case *[]Entry:
		list(c, v, (*coder).entry)
	case *[]Position:
		list(c, v, (*coder).position)
	case *[][]Entry:
		list(c, v, func(c *coder, entries *[]Entry) { list(c, entries, (*coder).entry) })
	case *[]Record:
		list(c, v, (*coder).record)
	case *[]FeedMark:
		list(c, v, (*coder).feed)
	case *[]Note:
		list(c, v, (*coder).note)
	case *[]Branch:
		list(c, v, (*coder).branch)
	case *[]Result:
		list(c, v, (*coder).result)
	case *[]Adoption:
		list(c, v, (*coder).adoption)
	case *[]uint64:
		list(c, v, (*coder).number)

	case *Copy:
		c.fields(&v.Common, &v.Base, &v.Lineage, &v.Records, &v.Marks, &v.Notes, &v.Entries, &v.Ended, &v.Anew, &v.State)
		c.stateDetail(&v.Detail)
		c.optionalTime(tagCopyBorn, &v.born)
	case *Route:
		c.fields(&v.Found, &v.After, &v.Skip, &v.Lost, &v.Missing, &v.Vanished)
	case *Position:
		c.position(v)
	case *FeedMark:
		c.feed(v)
	default:
		panic(fmt.Sprintf("agree: no code for %T", pointer))
	}
}

func (c *coder) position(p *Position) { c.fields(&p.Epoch, &p.Seq) }
func (c *coder) span(s *Span)         { c.fields(&s.Epoch, &s.First) }
func (c *coder) branch(b *Branch)     { c.fields(&b.Epoch, &b.First, &b.After) }
func (c *coder) adoption(a *Adoption) { c.fields(&a.Former, &a.At) }

func (c *coder) result(r *Result) {
	c.fields(&r.Outcome, &r.Position, &r.ID, &r.Count, &r.Fresh)
	c.optionalGroup(tagOutdated, r.Outdated || r.dropped > 0, func(c *coder) { c.fields(&r.Outdated, &r.dropped) })
}

func (c *coder) note(n *Note) {
	c.fields(&n.Alias.Former, &n.Alias.Seq)
	c.branch(&n.Branch)
	c.text(&n.OriginID)
	c.position(&n.Vanished)
	c.mergeNote(n)
	c.optional(tagLostBefore, &n.LostBefore)
}

func (c *coder) record(r *Record) {
	c.key(&r.Key)
	c.fields(&r.At, &r.Value)
	at := uint64(r.Time)
	if c.number(&at); c.reading {
		if at > math.MaxUint32 {
			c.fail("time")
		}
		r.Time = uint32(int64(at) - c.ahead/1000)
	}
	c.small((*uint8)(&r.Kind))
	c.small(&r.Count)
}

func (c *coder) key(k *Key) {
	if !c.reading {
		c.buf = append(c.buf, k[:]...)
		return
	}
	if len(c.buf)-c.at < len(k) {
		c.fail("key")
		c.at = len(c.buf)
		return
	}
	c.at += copy(k[:], c.buf[c.at:])
}

func (c *coder) entry(e *Entry) {
	c.fields(&e.Position, &e.Former, &e.Merged)
	c.key(&e.Key)
	c.fields(&e.Number, &e.ID, &e.Sum)
	c.time(&e.Commit)
	c.fields(&e.Kind, &e.Feed, &e.Body)
	c.entryOriginal(e)
}

// time is in Unix milliseconds, by the clock of the relay that has the message; 0: none.
func (c *coder) time(ms *int64) {
	if c.signed(ms); c.reading && *ms != 0 {
		*ms -= c.ahead
	}
}

// feed takes one byte for an entry that no feed has brought.
func (c *coder) feed(m *FeedMark) {
	if c.text(&m.Name); m.Name != "" {
		c.fields(&m.Epoch, &m.Pull, &m.Named)
	}
}

func (c *coder) number(v *uint64) {
	if !c.reading {
		c.buf = binary.AppendUvarint(c.buf, *v)
		return
	}
	n, size := binary.Uvarint(c.buf[c.at:])
	if size <= 0 || size > 1 && n>>(7*(size-1)) == 0 { // cut off, too long, or not the shortest form
		c.fail("number")
		c.at = len(c.buf)
		return
	}
	*v = n
	c.at += size
}

func (c *coder) small(v *uint8) {
	n := uint64(*v)
	if c.number(&n); !c.reading {
		return
	}
	if n > math.MaxUint8 {
		c.fail("small number")
	}
	*v = uint8(n)
}

func (c *coder) signed(v *int64) {
	n := uint64(*v)
	if c.number(&n); c.reading {
		*v = int64(n)
	}
}

func (c *coder) flag(v *bool) {
	n := uint64(0)
	if *v {
		n = 1
	}
	if c.number(&n); !c.reading {
		return
	}
	if n > 1 {
		c.fail("flag")
	}
	*v = n == 1
}

// bytes that are read are a slice of buf.
func (c *coder) bytes(v *[]byte) {
	n := uint64(len(*v))
	c.number(&n)
	if !c.reading {
		c.buf = append(c.buf, *v...)
		return
	}
	if n > uint64(len(c.buf)-c.at) {
		c.fail("length")
		c.at = len(c.buf)
		return
	}
	*v = nil
	if n > 0 {
		*v = c.buf[c.at : c.at+int(n) : c.at+int(n)]
	}
	c.at += int(n)
}

func (c *coder) text(v *string) {
	if !c.reading {
		c.buf = binary.AppendUvarint(c.buf, uint64(len(*v)))
		c.buf = append(c.buf, *v...)
		return
	}
	var b []byte
	c.bytes(&b)
	*v = string(b)
}

// list grows while its items are read, so a false length takes no memory: every item has at least one byte.
func list[T any](c *coder, v *[]T, item func(*coder, *T)) {
	n := uint64(len(*v))
	c.number(&n)
	if !c.reading {
		for i := range *v {
			item(c, &(*v)[i])
		}
		return
	}
	if n > uint64(len(c.buf)-c.at) {
		c.fail("list")
		return
	}
	for range n {
		if c.err != nil {
			return
		}
		*v = append(*v, *new(T))
		item(c, &(*v)[len(*v)-1])
	}
}
