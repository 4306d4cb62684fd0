package agree

import (
	"encoding/binary"
	"reflect"
	"slices"
)

// The positional fields of a message are frozen. Every later field is optional and goes into the
// message's extension, so the positional bytes are always those of protocol 1:
//
//	extension = column ...                     one for each tag that has a value
//	column    = tag, length, value ...
//	value     = skipped, length, fields, length, extension
//
// A field of Entry occurs once for each entry of a message; skipped counts the occurrences without
// a value since the previous one. A value has an extension of its own, so it may contain entries.
// A reader ignores columns whose tag it does not know. A zero value takes no space.

// A tag identifies an optional field. Each tag has one call site, and a released tag never changes
// its type or meaning.
type tag uint64

// maxColumns bounds the tags in one extension, known or not.
const maxColumns = 256

// valueOverhead is the usual number of bytes for the three varints around a value: skipped, and two lengths.
const valueOverhead = 3

// column holds the values of one tag.
type column struct {
	tag     tag
	values  []byte // when reading, those that are left
	skipped uint64 // occurrences since the last value
}

// optional writes or reads a field of any type that coder.field knows. An absent field stays zero.
func (c *coder) optional(t tag, pointer any) {
	present := false
	if !c.reading {
		v := reflect.ValueOf(pointer).Elem()
		present = !v.IsZero() && (v.Kind() != reflect.Slice || v.Len() > 0)
	}
	c.optionalGroup(t, present, func(c *coder) { c.field(pointer) })
}

// optionalTime is optional for Unix milliseconds, which are corrected for the sender's clock.
func (c *coder) optionalTime(t tag, ms *int64) {
	c.optionalGroup(t, *ms != 0, func(c *coder) { c.time(ms) })
}

// optionalGroup writes fields if present is set, or reads them if the message has them.
func (c *coder) optionalGroup(t tag, present bool, fields func(*coder)) {
	i := slices.IndexFunc(c.columns, func(x column) bool { return x.tag == t })
	if c.reading {
		if i >= 0 {
			c.readValue(&c.columns[i], fields)
		}
		return
	}
	if i < 0 {
		i, c.columns = len(c.columns), append(c.columns, column{tag: t})
	}
	col := &c.columns[i]
	if !present {
		col.skipped++
		return
	}
	value := coders.Get().(*coder)
	defer value.recycle()
	value.buf = c.buf[len(c.buf):] // borrows c's spare capacity; the value is copied out below
	fields(value)
	col.values = slices.Grow(col.values, len(value.buf)+valueOverhead)
	col.values = binary.AppendUvarint(col.values, col.skipped)
	col.values = appendBytes(appendBytes(col.values, value.buf), value.appendExtension(nil))
	col.skipped = 0
}

// readValue reads the column's next value if it belongs to this occurrence of the field.
func (c *coder) readValue(col *column, fields func(*coder)) {
	if len(col.values) == 0 {
		return
	}
	in := coder{buf: col.values, reading: true}
	var skipped uint64
	if in.number(&skipped); col.skipped < skipped {
		col.skipped++
		return
	}
	value := coders.Get().(*coder)
	defer value.recycle()
	value.reading, value.ahead = true, c.ahead
	var extension []byte
	in.bytes(&value.buf)
	in.bytes(&extension)
	col.values, col.skipped = in.buf[in.at:], 0
	value.readExtension(extension)
	fields(value)
	if in.err != nil || value.err != nil || value.at != len(value.buf) {
		c.fail("optional field")
	}
}

// appendExtension appends the optional fields that were written; nothing if all were zero.
func (c *coder) appendExtension(dst []byte) []byte {
	for _, col := range c.columns {
		if len(col.values) > 0 {
			dst = appendBytes(binary.AppendUvarint(dst, uint64(col.tag)), col.values)
		}
	}
	return dst
}

// readExtension splits an extension into columns. It is called before any field is read.
func (c *coder) readExtension(b []byte) {
	for in := (coder{buf: b, reading: true}); in.at < len(b); {
		var col column
		in.number((*uint64)(&col.tag))
		in.bytes(&col.values)
		if in.err != nil || len(c.columns) == maxColumns {
			c.fail("extension")
			return
		}
		c.columns = append(c.columns, col)
	}
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}
