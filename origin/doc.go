// Package origin has Publisher, Feed and Token, with which a service gets its events to relays and their viewers.
//
// A Publisher posts events to a relay: one at a time, or thousands a second over a request that stays open (Stream) or
// in batches (Batcher). With a Feed, a service serves its events itself: to relays that pull them, or to browsers while
// there is no relay. A service gives each user a Token, with which the user can read private topics.
//
//	pushed   Publisher --> POST to a relay
//	pulled   Feed (http.Handler), or any origin <-- Transport -- Source --> Sink
//
// # HTTP/3
//
// On a lossy network, HTTP/3 keeps one topic's lost packet from blocking the others. Give a Publisher or a Source a
// client from github.com/quic-go/quic-go:
//
//	client := &http.Client{Transport: &http3.Transport{
//		QUICConfig: &quic.Config{MaxIdleTimeout: 20 * time.Second, KeepAlivePeriod: 5 * time.Second},
//	}}
//	publisher := &origin.Publisher{Relays: []string{"https://relay.example:8443"}, Client: client, Token: token}
//
// Set MaxIdleTimeout, because UDP does not report a dead relay. A Publisher also detects one through AttemptTimeout,
// and a Source through IdleTimeout.
//
// # Inside a relay
//
// A Source pulls an origin's stream of Server-Sent Events into a relay, which it knows as a Sink. That is the stream of
// one topic, one stream whose events name their topics, or a stream for each topic that somebody wants. After every
// failure the Source reconnects and resumes. It recognises the events that the origin then repeats, and reports lost
// ones as a gap. Patches are applied here, so logs hold only complete values. After a loss, the state is repaired from
// a snapshot's URL, or from the values that the origin sends again. pull_parts.go has the path of a message.
//
// A Transport declares its Capabilities, and the Source derives from them how to resume and what a
// reconnect means. HTTPStream and HTTPPoll are here. Those with dependencies have packages of their
// own (websocket, redis, nats), as does the Mapper (mapping), so a program that only publishes links
// none of them.
//
// # Who owns what
//
// Source.Run, Source.Follow and Publisher.Publish use the caller's goroutine. Each connection has one more, which
// reads it. With a KeyPlan or while a gap is deferred, another one waits for the origin meanwhile. A Stream owns one
// goroutine from the first Send until Close returns, and a Batcher one while it has items to send. A Feed has none.
// Each pull of a Source has its own connection and state, so a slow or broken feed affects no other.
//
// # What is promised
//
// A Source passes on what the origin sent: each topic in its order and each event once, or a gap. It moves the place to
// resume from only when the Sink has committed the event. An event that a Publisher reports as published is committed
// once, however often the connection broke. Memory is bounded: by MaxEvent, MaxMessage, the queues, the cache of merged values and
// 8,192 remembered digests for each pull of a Source, by Window for a Stream, by Buffer for a Batcher, and by the
// limits of its log for a Feed.
//
// Not promised: that a stream without ids or a transform's cursor can be resumed; each reconnect to it makes a gap. Nor
// that merged events come only once: a replayed patch is published again.
package origin
