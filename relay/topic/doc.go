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
// when it is next pulled: because its topics have ended or the relay drains (departure, moves), or because
// its login has ended, or because it is a segment and has reached its boundary. After a partition it
// finds its place in the surviving log (revision, catchup).
// A plain SSE stream sends runs of the ring's bytes, or their shared gzip form, without a copy, and
// shrinks to a [Subscriber] of 48 bytes while it does. Gzip streams that begin at about the same time
// share one compressed snapshot of the state. Those with a pace share each compressed beat (pace_gzip.go).
//
// Other work that many streams need is done once too. Those with the same "every" share a pace: one timer,
// one selection of events, and each delta. Events older than the log are read from an archive once for all
// who ask. A mirror's stream bypasses the pipeline, and copies the log with its positions and commit times.
//
// Every key filter is intersected with the keys that the viewer's grants allow, also a filter that a
// WebSocket sets later.
//
// An edge or a mirror may open a log before it has the older events. Only a [Pending] that needs them waits
// (logs_older.go). They come as a new revision, in which every reader keeps its place.
//
// # Pulses
//
// A client's map is current only while it holds a pulse that (1) followed in its stream all that the relay had of the
// topic at the pulse's time, (2) does not name the topic, and (3) is younger than the interval plus two seconds. So a
// failure needs no signal of its own: whatever stops or delays the stream, or the relay, lets the proof expire.
//
//	proofTicker, Set.LogPulse ─▶ proof: time, head, behind ─▶ sweep or event ─▶ Stream.nextPulse
//
// At each multiple of the interval, a topic whose streams ask gets a new proof: the time is read, then Logs is asked
// whether it vouches for the log, and then the head is read. A mirror takes the time from its upstream's pulse instead.
// A stream sends a pulse once all its readers have passed the heads of their proofs, and names those that take too long
// as behind. A pulse states all marks that hold. It clears partial only behind the events that repair the state, and if
// these may not be enough, behind a new snapshot. Pulses are not in the log, and cost a healthy cluster no message.
// A process that has handed over renews no proof (Set.HandOver), so its clients move within the bound or are marked.
// With many topics, the proofs are renewed in steps (proof_renewal.go), and each step has its own time.
// A pulse leaves the relay up to 0.7 s after its time; the first, and one that reports a change, up to an interval after.
//
// # Goroutines and limits
//
// [Set.Run] owns the goroutines: one that frees unused memory, one for each upstream that is followed, one for each
// reading of an archive, and one for each topic whose subscribers are sent away. A pace selects events and computes
// deltas on short-lived goroutines of its own, and a snapshot is compressed on one. Proofs are renewed in batches, on a
// timer's and a few more.
//
// The package limits the number of topics, and the caller that of subscribers. After [Set.Retain],
// Logs that are a [Retainer], as a cluster and a mirror are, evict by age and memory on their own.
// Otherwise the Set decides, by the same policy ([ringbuf.EvictionQueue]), and calls Logs.Trim.
package topic
