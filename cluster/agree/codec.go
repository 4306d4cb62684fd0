package agree

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"
)

// On the wire a message is one byte for its kind, and then its positional fields in order: numbers
// as varints, strings and lists after their length. If it has optional fields (codec_optional.go),
// the kind has extendedBit, and the extension follows, then its length in four bytes, big endian.
const (
	extendedBit       = 0x80
	lastProtocol1Kind = 35
)

// ErrMessage is the error for bytes that are not a message.
var ErrMessage = errors.New("not a message")

// ErrUnknownKind is the ErrMessage for a kind that a later release may have added.
var ErrUnknownKind = fmt.Errorf("%w: unknown kind", ErrMessage)

// messages has the fields of each kind, in one list for writing and reading. The numbers never change.
var messages = [...]message{
	1: of(func(c *coder, m *Follow) {
		c.fields(&m.Topic, &m.Lineage, &m.Head, &m.Direct, &m.Serial)
		c.optional(tagStateFirst, &m.StateFirst)
		c.optional(tagSkip, &m.Skip)
		c.birth(&m.birth)
		c.optional(tagUnusedFor, &m.unusedFor)
	}),
	2: of(func(c *coder, m *Begin) {
		c.fields(&m.Topic, &m.Copy, &m.Owner, &m.Epoch, &m.Goal, &m.Tail, &m.Serial)
		c.optional(tagInParts, &m.InParts)
		c.optional(tagHasOlder, &m.HasOlder)
		c.optional(tagSkippedUpTo, &m.SkippedUpTo)
		c.optionalTime(tagSkippedAt, &m.SkippedAt)
	}),
	3: of(func(c *coder, m *Entries) { c.fields(&m.Topic, &m.Entries, &m.Notes, &m.Visible, &m.Ended) }),
	4: of(func(c *coder, m *Unfollow) { c.fields(&m.Topic) }),
	5: of(func(c *coder, m *Reset) {
		c.fields(&m.Topic)
		c.optional(tagSkip, &m.Skip)
	}),
	6: of(func(c *coder, m *Redirect) {
		c.fields(&m.Topic, &m.Owner, &m.Epoch, &m.Request.Kind, &m.Request.Serial)
	}),
	7: of(func(c *coder, m *Publish) {
		c.fields(&m.Topic, &m.Batch, &m.Publications, &m.Shown, &m.Last, &m.After, &m.More)
	}),
	8: of(func(c *coder, m *Published) { c.fields(&m.Topic, &m.Batch, &m.Results) }),
	9: of(func(c *coder, m *Enlist) {
		c.fields(&m.Topic, &m.Epoch, &m.Base, &m.Backed, &m.Missed, &m.Lineage, &m.Head)
		c.birth(&m.birth)
	}),
	10: of(func(c *coder, m *Enlisted) {
		c.fields(&m.Topic, &m.Epoch, &m.Lineage, &m.Head)
		c.birth(&m.birth)
	}),
	11: of(func(c *coder, m *Append) {
		c.fields(&m.Topic, &m.Epoch, &m.Mark, &m.First, &m.Copy, &m.Visible)
		c.optional(tagDrops, &m.drops)
	}),
	12: of(func(c *coder, m *Ack) { c.fields(&m.Topic, &m.Epoch, &m.Mark) }),
	13: of(func(c *coder, m *Refuse) { c.fields(&m.Topic, &m.Epoch, &m.Owner, &m.OwnerEpoch) }),
	14: of(func(c *coder, m *Dismiss) { c.fields(&m.Topic, &m.Epoch, &m.Owner, &m.Visible) }),
	15: of(func(c *coder, m *Inquire) { c.fields(&m.Topic, &m.Epoch, &m.Missed) }),
	16: of(func(c *coder, m *Have) {
		c.fields(&m.Topic, &m.Epoch, &m.Lineage, &m.Head, &m.Owner, &m.OwnerEpoch)
		c.optional(tagShortUpTo, &m.ShortUpTo)
		c.birth(&m.birth)
	}),
	17: of(func(c *coder, m *Pull) { c.fields(&m.Topic, &m.Epoch, &m.Lineage, &m.Head) }),
	18: of(func(c *coder, m *Pulled) { c.fields(&m.Topic, &m.Epoch, &m.Copy) }),
	19: of(func(c *coder, m *Seal) {
		c.fields(&m.Topic, &m.Epoch)
		c.optional(tagUnusedFor, &m.unusedFor)
	}),
	20: of(func(c *coder, m *Owned) { c.fields(&m.Topic, &m.Epoch, &m.Seal) }),
	21: of((*coder).offer),
	22: of(func(c *coder, m *Adopted) { c.fields(&m.Topic, &m.Serial, &m.Places) }),
	23: of(func(c *coder, m *Where) { c.fields(&m.Topic, &m.Ticket, &m.ID) }),
	24: of(func(c *coder, m *There) { c.fields(&m.Topic, &m.Ticket, &m.Route, &m.At) }),
	25: of(func(c *coder, m *Released) { c.fields(&m.Topic) }),
	26: of(func(c *coder, m *Forgotten) { c.fields(&m.Topic, &m.Epoch) }),
	27: of(func(c *coder, m *Want) { c.fields(&m.Topic, &m.ID, &m.Known, &m.Over) }),
	28: of(func(c *coder, m *Sourced) { c.fields(&m.Topic, &m.Status) }),
	29: of(func(c *coder, m *Pass) {
		c.fields(&m.From, &m.To, &m.Route)
		c.time(&m.Probe)
		c.fields(&m.Body)
	}),
	30: of(func(c *coder, m *Hello) {}),
	31: of(func(c *coder, m *Waive) { c.fields(&m.Topic, &m.Epoch) }),
	32: of(func(c *coder, m *Broken) { c.fields(&m.Peer, &m.Route) }),
	33: of(func(c *coder, m *Survey) {}),
	34: of(func(c *coder, m *Surveyed) { c.fields(&m.Asker, &m.Waiting) }),
	35: of(func(c *coder, m *Page) { // only on disks; old ones must stay readable
		c.fields(&m.Topic, &m.Copy)
		c.time(&m.Changed)
		c.optionalGroup(tagLoss, m.Loss != Loss{}, func(c *coder) { c.loss(&m.Loss) })
		c.evicted(&m.Evicted)
	}),
	36: of((*coder).resumes),
	40: of(func(c *coder, m *Watched) { c.fields(&m.Topic, &m.Epoch, &m.On) }),
	41: of(func(c *coder, m *NextState) { c.fields(&m.Topic, &m.Serial, &m.After, &m.UpTo) }),
	42: of((*coder).statePart),
	43: of(func(c *coder, m *absent) { c.time(&m.Since) }),
	44: of((*coder).recollection),
	50: of((*coder).lagReport),
	51: of(func(c *coder, m *olderRequest) { c.fields(&m.Topic, &m.Serial, &m.UpTo) }),
	52: of(func(c *coder, m *olderEvents) { c.fields(&m.Topic, &m.Serial, &m.Copy, &m.IsLast, &m.Goal) }),
	60: of(func(c *coder, m *stateRequest) { c.fields(&m.Topic, &m.Keys, &m.Events, &m.Bytes) }),
	61: of(func(c *coder, m *wholeState) {
		c.fields(&m.Topic, &m.At, &m.Values)
		c.stateDetail(&m.Detail)
	}),
	62: of(func(c *coder, m *stateRepaired) { c.fields(&m.Topic) }),
}

// message is one kind of message. Its function code writes m, or reads and returns one if c reads.
type message struct {
	what reflect.Type
	code func(c *coder, m Message) Message
}

func of[M Message](fields func(c *coder, m *M)) message {
	scratch := sync.Pool{New: func() any { return new(M) }} // a local variable would escape
	return message{reflect.TypeFor[M](), func(c *coder, coded Message) Message {
		m := scratch.Get().(*M)
		if !c.reading {
			*m = coded.(M)
		}
		if fields(c, m); c.reading {
			coded = *m
		}
		*m = *new(M)
		scratch.Put(m)
		return coded
	}}
}

// kinds has the kind of each type.
var kinds = func() map[reflect.Type]uint8 {
	k := make(map[reflect.Type]uint8, len(messages))
	for kind, m := range messages {
		if m.code != nil {
			k[m.what] = uint8(kind)
		}
	}
	return k
}()

// AppendMessage appends the wire form of m to dst, with its optional fields.
func AppendMessage(dst []byte, m Message) []byte { return AppendMessageFor(dst, m, Protocol2) }

// AppendMessageFor appends m as a version of the protocol has it. For Protocol1 it leaves out the
// optional fields, and appends nothing if the kind was added later.
func AppendMessageFor(dst []byte, m Message, protocol uint8) []byte {
	b, end := encode(dst, m)
	switch {
	case protocol == Protocol1 && b[len(dst)] > lastProtocol1Kind:
		return dst
	case protocol == Protocol1 || end == len(b):
		return b[:end]
	}
	return markExtended(b, len(dst), end)
}

// AppendSplit appends the positional form of m to dst, and returns its optional fields separately.
func AppendSplit(dst []byte, m Message) (positional, extension []byte) {
	b, end := encode(dst, m)
	return b[:end:end], b[end:]
}

var coders = sync.Pool{New: func() any { return new(coder) }}

func (c *coder) recycle() {
	clear(c.columns)
	*c = coder{columns: c.columns[:0]}
	coders.Put(c)
}

// encode appends the positional form of m, which ends at end, and then its extension.
func encode(dst []byte, m Message) (b []byte, end int) {
	kind, known := kinds[reflect.TypeOf(m)]
	if !known {
		panic(fmt.Sprintf("agree: no code for %T", m))
	}
	c := coders.Get().(*coder)
	defer c.recycle()
	c.buf = append(dst, kind)
	messages[kind].code(c, m)
	return c.appendExtension(c.buf), len(c.buf)
}

// markExtended completes the message at b[start:], whose extension is b[end:].
func markExtended(b []byte, start, end int) []byte {
	b[start] |= extendedBit
	return binary.BigEndian.AppendUint32(b, uint32(len(b)-end))
}

// ParseMessage reads a message, which must be all of b. Bodies of entries are slices of b. The sender's clock is ahead of this relay's by
// ahead: times in the message are changed by that, so that another relay's clock does not decide what is old here.
func ParseMessage(b []byte, ahead time.Duration) (Message, error) {
	if len(b) == 0 || b[0]&extendedBit == 0 {
		return decode(b, nil, ahead)
	}
	end := len(b) - 4
	if end < 1 || uint64(binary.BigEndian.Uint32(b[end:])) >= uint64(end) {
		return nil, fmt.Errorf("%w: length of the extension", ErrMessage)
	}
	start := end - int(binary.BigEndian.Uint32(b[end:]))
	return decode(b[:start], b[start:end], ahead)
}

// ParseSplit reads the results of AppendSplit. Without the extension, optional fields are zero.
func ParseSplit(positional, extension []byte) (Message, error) {
	return decode(positional, extension, 0)
}

func decode(b, extension []byte, ahead time.Duration) (Message, error) {
	if len(b) == 0 {
		return nil, fmt.Errorf("%w: no bytes", ErrMessage)
	}
	kind := int(b[0] &^ extendedBit)
	if kind >= len(messages) || messages[kind].code == nil {
		return nil, ErrUnknownKind
	}
	c := coders.Get().(*coder)
	defer c.recycle()
	c.buf, c.at, c.reading, c.ahead = b, 1, true, ahead.Milliseconds()
	c.readExtension(extension)
	m := messages[kind].code(c, nil)
	if c.err == nil && c.at != len(b) {
		c.err = fmt.Errorf("%w: %d bytes too many", ErrMessage, len(b)-c.at)
	}
	if c.err != nil {
		return nil, fmt.Errorf("%T: %w", m, c.err)
	}
	return m, nil
}
