package eventloop

// A Buffer is shared by the response bodies of one loop, so that they need not allocate what they
// return. The loop copies those bytes before it calls any body again.
type Buffer struct{ bytes []byte }

// Lend offers the buffer to a body, which can take it with a method UseBuffer(*Buffer).
func (b *Buffer) Lend(body any) {
	if user, ok := body.(interface{ UseBuffer(*Buffer) }); ok {
		user.UseBuffer(b)
	}
}

// Copy returns a copy of p that is valid until the next call. A nil Buffer allocates it.
func (b *Buffer) Copy(p []byte) []byte {
	if b == nil {
		return append([]byte(nil), p...)
	}
	b.bytes = append(b.bytes[:0], p...)
	return b.bytes
}
