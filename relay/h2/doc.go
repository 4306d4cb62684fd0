// Package h2 is the server's side of an HTTP/2 connection (RFC 9113), without I/O. Octets and a time go in;
// calls of a [Handler] and octets come out. It parses header blocks and control frames with http2.Framer and
// hpack of golang.org/x/net. It writes frames by appending to the caller's buffer.
//
//	socket ──octets──▶ Conn.Receive ──▶ Handler.Request, Data, Trailers, Reset, Writable
//	                       │
//	                       ▼ what the protocol demands
//	socket ◀──────── Conn.Output   (SETTINGS, acknowledgements, WINDOW_UPDATE, RST_STREAM, GOAWAY, ALTSVC)
//	socket ◀──────── Stream.AppendHeaders, AppendData   (responses)
//
// A Conn, its streams and its Scratch belong to one goroutine, an event loop. The package locks nothing,
// starts no goroutine and reads no clock. It hands on DATA as it comes. Only header blocks are collected, up
// to a limit, since they can be decoded only when they are complete.
//
// # Order of octets
//
// The results of Append* and Output must reach the socket in the order in which they were made. A loop with
// one buffer for each connection does this before it appends to the buffer or writes it:
//
//	buf = append(buf, c.Output()...)
//	c.Flushed(len(c.Output()))
//
// It should do so only while the socket accepts data. Otherwise the answers for a peer that does not read
// stay in Output, whose length is limited.
//
// # The end
//
// When Receive fails or Done returns true, the loop writes Output and closes its side of the transport. For
// about a second it reads and ignores what still comes. Then it closes the transport. If it closed a socket
// with unread data, the connection would be reset, and the peer might never get the GOAWAY.
//
// # What it promises
//
//   - It passes all tests of h2spec.
//   - [Config] limits the memory, whatever the peer sends. A Conn without streams takes 256 octets. It has no buffer,
//     and no decoder once the peer uses no HPACK table, as our SETTINGS ask. A stream takes 72 octets.
//   - A peer pays for frames that cost us more than the peer (resets, pings, settings, empty frames, small window
//     updates). If it sends too many, the connection ends with ENHANCE_YOUR_CALM; see budget.go.
//   - AppendData allocates nothing.
//
// # What it does not do
//
// It has no timers. The loop closes connections that are not [Conn.Ready] in time, that stay [Conn.Partial],
// or whose streams stall. There is no push, no priorities (RFC 9113, section 5.3.2) and no extended CONNECT.
// The package limits streams, but not handlers that the loop still runs for closed streams. The loop must
// limit these (CVE-2023-44487).
package h2
