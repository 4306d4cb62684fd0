package netloop

import (
	"bytes"
	"crypto/tls"
	"reflect"
	"slices"
	"unsafe"
)

// slim frees the buffers that a tls.Conn has read the ClientHello into, and keeps for its whole life: 3.5 KiB, a third of all memory of an
// idle connection. crypto/tls has no function for that.
//
// Nobody else may use c meanwhile. If a Go release renames the fields, slim does nothing, and TestSlim fails.
func slim(c *tls.Conn) {
	if tlsBuffers.hand < 0 || tlsBuffers.raw < 0 {
		return
	}
	at := unsafe.Pointer(c)
	for _, offset := range [...]int{tlsBuffers.hand, tlsBuffers.raw} {
		b := (*bytes.Buffer)(unsafe.Add(at, offset))
		// The client may have sent data right after its Finished, which is in there.
		*b = *bytes.NewBuffer(slices.Clone(b.Bytes()))
	}
}

// slimIfRead is slim, unless a part of a record waits for its rest. That would be copied again for each packet.
func slimIfRead(c *tls.Conn) {
	if tlsBuffers.raw >= 0 && (*bytes.Buffer)(unsafe.Add(unsafe.Pointer(c), tlsBuffers.raw)).Len() == 0 {
		slim(c)
	}
}

// tlsBuffers are the offsets of two fields of a tls.Conn: the messages and the records that were read. Negative = there is no such field.
var tlsBuffers = struct{ hand, raw int }{
	hand: bufferIn(reflect.TypeFor[tls.Conn](), "hand"),
	raw:  bufferIn(reflect.TypeFor[tls.Conn](), "rawInput"),
}

func bufferIn(t reflect.Type, name string) int {
	f, ok := t.FieldByName(name)
	if !ok || len(f.Index) != 1 || f.Type != reflect.TypeFor[bytes.Buffer]() {
		return -1
	}
	return int(f.Offset)
}
