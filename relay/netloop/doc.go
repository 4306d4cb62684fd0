// Package netloop serves HTTP to very many connections from a few event loops.
//
// A goroutine for each connection costs more than most subscribers of an event stream are ever sent. Here a connection belongs to a loop,
// which is one goroutine, and there is one loop for each core:
//
//	accept ─▶ arrival ──▶ handshake (TLS, or a look at the first bytes)
//	                         │                        │
//	                   HTTP/2│                HTTP/1.1│
//	                         ▼                        ▼
//	  Fanout.Wake ─▶ ┌────────────┐   requests   net/http.Server
//	    no data      │    loop    │ ─────────▶  Handler in a goroutine
//	                 │ epoll      │ ◀─────────        │
//	                 │ timers     │   answers         │ Take
//	                 │ conns      │ ◀─────────────────┘
//	                 └────────────┘   the stream, for good
//	                       │ Body.Next
//	                       ▼
//	                one buffer, one write
//
// A loop owns its connections, their streams, and the Body of each stream that [Engine.Take] has taken over. It needs no locks: other
// goroutines give it tasks through its inbox. Each listener has a goroutine, and so has each handshake; their number is bounded. Handlers
// of other requests run in goroutines, and what they write is sent by the loop.
//
// A listener accepts at once. Until its key exchange, a connection is an arrival: it has no TLS state, and on Linux no goroutine. Package
// admission decides when it starts, or gives way. A connection without TLS starts as soon as its first line has come.
//
// An HTTP/1.1 connection stays on the goroutine of its handshake while it sends only small POSTs; see [Engine.Small]. Any other request
// hands it to net/http.
//
// A connection that finds the engine full enters Options.Reserve, and conn.handle decides at each request whether it stays.
//
// A loop works in turns, in each of which it reads, wakes and writes a bounded amount. So half a million streams of one topic delay others
// by one turn at most. Everything that is due on a connection is written at once. If the socket does not take all of it, the rest waits in
// the connection, which asks no Body for more until then.
//
// The connection of a mirror is the exception: its streams send by fair queueing, and its turns shrink to the path's rate (conn_mirror.go).
//
// Periodic work comes in steps of under a millisecond, since events wait behind it. Between two steps of a sweep, the loop
// gives up its processor until the runtime has polled the network, so that publishers are read too.
//
// The loops ask the kernel about a sample of their viewers' sockets, a part at a time. That tells whether the network is congested
// (congestion.go), and which connections lose packets. In a relay, those are invited to HTTP/3 (invite.go).
//
// It ends in steps. After [Engine.Leave] clients open nothing new, and streams go on. When the context of [Engine.Run] ends, the listeners
// are closed, and streams have the time of Options.Drain to end.
//
// It promises that no call in a loop blocks; that a client which does not read costs at most the bytes of one turn, and is closed after
// Options.Stall; that everything has a limit, see [Engine]; and that nothing is allocated between Body.Next and the socket.
//
// It knows no topics and no events. It has no server push and no response trailers. It upgrades an
// HTTP/1.1 connection if the Body is a duplex.Body, which then gets the input, too.
package netloop
