// Package topic has the topics of a relay, and the streams that follow them. It knows no HTTP.
//
//	Request ─▶ Subscription      waits for upstream, log, position and archive; refusals are values
//	             └▶ reader       one topic: gap, archive, state, catch-up, ring, as Items
//	                selector     key filter, narrowed to a Limit, and pace; a pace can also bring deltas, see differ
//	                merge        several topics, and their joint id
//	                Encoder      SSE, a JSON page, or the caller's
//	                Stream       the push.Body that an engine pulls
//
// A topic is a name, a log and an audience. [Logs] makes the log: a ring, which readers read without
// the writer's lock. When it has grown, the Set wakes the streams that select a new event, without
// data, and each reads from its own cursor. So bursts become batches, replay and live share one
// loop (reader.read), and no stream has a queue.
//
// A [Stream] is a state machine without I/O, which one goroutine at a time calls. It ends by itself
// when it is next pulled: because its topics have ended or the relay drains (departure), or because
// its login has ended, or because it is a segment and has reached its boundary. After a partition it
// finds its place in the surviving log (revision, catchup).
// A plain SSE stream sends runs of the ring's bytes, or their shared gzip form, without a copy, and
// shrinks to a [Subscriber] of 48 bytes while it does. Gzip streams that begin at about the same time
// share one compressed snapshot of the state.
//
// [Set.Run] owns the goroutines: one that frees unused memory, one for each upstream that is followed, one for each
// reading of an archive, and one for each topic whose subscribers are sent away. A pace selects events and computes
// deltas on short-lived goroutines of its own, and a snapshot is compressed on one.
//
// The package limits the number of topics, and the caller that of subscribers. After [Set.Retain],
// Logs that are a [Retainer], as a cluster and a mirror are, evict by age and memory on their own.
// Otherwise the Set decides, by the same policy ([ringbuf.EvictionQueue]), and calls Logs.Trim.
package topic
