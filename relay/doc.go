// Package relay is the HTTP contract of freshet: requests, answers, and limits.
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
package relay
