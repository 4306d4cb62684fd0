// Package feeds pulls the feeds that the configuration lists into the logs of topics. In a cluster one relay pulls each feed, and
// another one can continue where that one stopped.
//
//	source.go           the origin of one feed. A new kind of origin has its place in newSource
//	feeds.go            all feeds of a relay, and how a reload replaces them
//	configured.go       the feeds of the configuration, and which of them has a topic
//	steady.go           feeds of one topic or of a prefix, which are pulled all the time
//	steady_record.go    what such a feed stores for its successor
//	steady_restore.go   how it clears the marks of a restore
//	placement*.go       when such a feed moves to another relay
//	probe*.go           how that relay tries the origin first
//	template.go         topics that are pulled while somebody subscribes: at their owner
//	template_follow.go  the same at the relays with the subscribers
//	template_pull.go    one pull of such a topic
//	template_missing.go such a topic at an owner without the template
//	template_cursor*    where such a topic's pull resumes, and the log that keeps its records
//	template_silence*   how much of such a topic's event_timeout has passed
//	tail.go             the ids of a topic's last events, for a pull without a cursor
//	wanted_keys.go      the setting demand: keys of a steady feed that are subscribed while somebody names them
//	archive.go          events from before the logs of topics, where an origin can be read again
//	commit.go           how both kinds commit events, and notice that another relay pulls
//	store.go            the state of topics, for polls and snapshots
//	index.go            the names of a feed's topics at all relays, for gaps and polls
//	throttles.go        Retry-After, for all relays
//	outages*.go         freshet.source at every relay
//	unconfigured.go     feeds that their owner lacks
//	trace.go            a feed's part of "freshet trace"
//	trial.go            "freshet feed try"
//	trial_check.go      the connections of "freshet feed check"
//
// The cluster gives a relay the charge of a feed, or of a topic, under an epoch. The relay pulls until the charge changes, or until
// the owner of a topic refuses an event because it has seen a later epoch, and the cluster does not renew this one.
//
// Each pull has a goroutine, and Run owns all of them. When a pull moves to another relay, that relay asks the origin again for events that
// may not be committed, and the owners of topics drop those that they have. If the origin cannot resume, the topics get a gap.
// A template's next owner resumes after the newest logged event, which needs an origin's id for that.
//
// A refused feed moves only after two probes by another relay have passed; each can delay the pull's next attempt by
// about three seconds. An origin that is down for all gets about six probes in the first ten minutes, and then one
// every four minutes. A probe's Retry-After holds back only further probes.
//
// During a partition each side pulls. Afterwards, the events with ids that only one side has received are merged, each once.
// Of events without ids, each key ends on its latest value.
package feeds
