// Package relay is the HTTP contract of freshet: requests, answers, and limits. To embed a relay in a program,
// begin with the example in example_test.go.
//
//	GET  ─▶ access ─▶ arrival ─▶ topic.Subscription ─▶ stream or page ─▶ push.Engine, which sends it
//	POST ─▶ access ─▶ check and encode ─▶ Logs: commit ─▶ the topic's log ─▶ streams
//
// The files named subscribe*, publish* and admin* hold those three parts; the others are shared.
//
// Package topic has the topics and their streams. Engines (package push) serve the listeners: netloop for TCP, h3 for
// HTTP/3, and push.Blocking for callers that use Handler in a server of their own. Package access decides who may read
// and publish, before anything is done for a topic. Package audience counts subscribers over all relays, for
// publishers.
//
// Each error has a form that the client can use. Most clients get a Problem (RFC 9457) that names the field and the
// limit. A browser's EventSource would stop for ever on any status but 200, so it gets a stream that only says when to
// come back. Settings in Limits bound everything that clients can make the relay keep, and metrics count it.
//
// New starts no goroutine. Run owns all goroutines except those of handlers: the engines, the admin listener, the
// topics, and the workers of arrivals. It ends in steps: /readyz reports it, the relay drains, and all goroutines stop.
//
// The relay knows no cluster and no feed. Logs commits the events that are published, and reports to Topics. An
// Upstream pulls topics while they have subscribers. An Intake takes the events of feeds.
//
// # The path of an event
//
//  1. A POST or a feed brings an event. The relay validates it and encodes it once as SSE. Logs deduplicates it and
//     assigns a position. A single relay is a cluster of one, which commits on the publisher's goroutine.
//  2. ringbuf.Ring.Append copies the bytes into the topic's ring and adds the id line. The bytes are immutable from
//     then on.
//  3. Each event loop with subscribers of the topic is woken, without data. Wakeups coalesce.
//  4. The loop visits the topic's connections in bounded turns. Each stream is an 8-byte cursor that yields a slice of
//     the ring. All streams of a connection are framed into one buffer, encrypted once and written once.
//  5. Nothing is queued for a slow viewer. Its cursor stays put until the socket has room. If the ring moves past the
//     cursor, the viewer gets freshet.gap.
//
// # Fixed bounds
//
// docs/reference/limits.md has the limits that users plan for. These have no setting:
//
//   - A mirror resolves resumes upstream for at most 256 requests, 4,096 ids and 100,000 subscribers. Beyond that, its
//     own log decides.
//   - A relay takes one topic over 10 times in a row, and then once a second.
//
// One client gets its quota of each of these:
//
//   - 4,096 requests to access.ask may be pending.
//   - HTTP/2 and HTTP/3 each handle 16,384 requests at once, apart from open streams. More wait.
//   - Waiting requests may take an eighth of the process's memory, at most 1 GiB, for each protocol. More get
//     REFUSED_STREAM, or 503 over HTTP/3. One counts as about 3 KiB over HTTP/2, plus 128 KiB if it has a body, and
//     9 KiB over HTTP/3. With 8 GiB, one client can open about 35,000 HTTP/2 streams in the same instant.
//   - 262,144 HTTP/2 responses may be unread by their clients. More are reset.
//
// Beyond the first 2 KiB of each filter, one client's filters may take its quota of limits.memory or of 64 MiB,
// whichever is more. That is 25.6 MiB by default.
package relay
