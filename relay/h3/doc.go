// Package h3 serves HTTP/3 to very many subscribers, on quic-go.
//
// net/http3 answers each request in a goroutine, which an event stream would keep for hours. Here other requests are answered like that,
// but [Server.Take] gives the stream of a subscriber to a loop, of which there is one for each core, and its handler returns:
//
//	UDP socket ─▶ quic.Transport ─▶ admission ─▶ http3 ─▶ Handler in a goroutine
//	                   ▲                                       │ Take
//	                   │ packets                               ▼
//	              one goroutine              ┌──────────────────────────┐
//	             per connection   ◀───────── │ loop: dirty connections, │ ◀─ Fanout.Wake
//	                  ▲          TryWriteAll │ heartbeats, Body.Next    │     no data
//	                  │                      └──────────────────────────┘
//	                  │ Write, which blocks        │          ▲
//	                  └───── a goroutine of its own, while the
//	                         stream is behind ─────┘          caught up
//
// A stream and its Body belong to the loop of their connection, or while the stream is detached to the goroutine that writes it. A loop
// never blocks: TryWriteAll takes a whole frame or nothing.
//
// quic-go does not tell when a stream has become writable, or how much of it still waits to be sent. TryWriteAll takes as much as the
// client's window allows, which may be megabytes. So the loop counts what it has given. From [Server.UnsentBytes] on, or when the window is
// closed, the stream is detached: a goroutine calls Write, which returns when everything before has been packed. A healthy subscriber is
// detached once in some hundred events, and comes back at once. A replay is written as fast as the network takes it. A stalled subscriber
// costs a goroutine and one chunk until Options.Stall has passed, and nobody else waits for it.
//
// A client that vanishes says nothing, and quic-go keeps its connection for the idle timeout. When nothing was heard of a client for half a
// second its streams are not asked for events any more, until it is back (silence.go). A busy connection on a lossy path gathers its
// events into fewer packets, which delays an event by up to 12 ms (gather.go).
//
// # Costs
//
// BenchmarkDelivery compares them with net/http3 and a goroutine for each stream: a delivery costs about the same with one stream
// on a connection, and a third with a hundred. docs/performance.md has the absolute figures. Of a delivery, 2% is this package, 10%
// TryWriteAll and 20% the kernel's sendmsg. The rest is quic-go, which also receives an acknowledgement for each packet.
// Streams of one connection share packets, and cost far less.
//
// An event costs a client that has vanished a hundredth of a delivery. The search for that client costs more, whatever is published: its
// packets find the connection's memory in no cache. A probe of quic-go costs five times as much as a heartbeat. Rarer heartbeats save
// nothing, because each of them puts off the next probe.
//
// Of an idle connection's memory, about two fifths are the heap of quic-go and http3, a third the stacks of five goroutines, and a quarter
// keys and what the handshake leaves in crypto/tls. This package takes 1 KiB.
//
// # What it promises
//
// The limits of [Server] also hold for clients that only begin things. A connection stays open while something is subscribed, whatever idle
// timeout the client asks for. A shutdown tells the clients first ([Server.Leave]), and closes the socket last.
//
// If the process dies, clients over UDP are not told, as the kernel tells them over TCP. A client that sends a request finds out after one
// round trip, by a stateless reset from a process with the same [Server.Secret]. One that only listens finds out after the idle timeout,
// because quic-go does not answer packets as small as a keep-alive. Browsers send a new request on the dead connection, so without a
// reset Chromium takes at least 6 s more to give up. By default, a cluster member derives its secret from its name and first key.
//
// There is no server push, no datagrams, and no WebTransport. http3 always advertises extended CONNECT (RFC 9220); such a request
// goes to the Handler like any other.
package h3
