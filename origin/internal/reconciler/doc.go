// Package reconciler keeps a provider's subscriptions and a topic's state equal to the wanted keys.
//
//	wanted keys ─▶ Want                       NextMessage, NextPoll ─▶ provider
//	     values ─▶ Received, Committed
//	       gaps ─▶ Gap, Disconnected                        Compare ─▶ removals, values to repeat
//
// A [Reconciler] has no I/O, no clock and no lock. It keeps one record for each key, and each decision
// looks at all of them, so a reconnect, a failover and a neighbouring feed need no path of their own.
//
// There are two: a [Socket] subscribes by messages, and a [Poll] names its keys in each request. Each has
// its own record of a key. They share the plan (roster.go), the comparison with the state (state.go,
// doubt.go), and the budget and order of retries (retry.go).
//
// No subscription is assumed to have worked until a value shows it. Many providers refuse a whole
// message for one bad key, so the keys of a message that stays unanswered are asked for again in halves
// (socket_batch.go). Keys of different messages are never joined for that: a quiet key that the provider has
// accepted would lose its subscription to a bad one.
//
// # Rules
//
// They are in the order in which a key meets them. The constants are in the files named.
//
// Subscribing (socket_messages.go). Changes are gathered, and unsubscriptions go first. Keys that have had a value
// are subscribed apart from those that never had one. Renewals take turns with other changes.
// An unsubscription waits up to ReplyWait for the reply to its subscription, which can delay a renewal.
//
// Retrying (retry.go). A key that has no value some seconds after its subscription, or none since a gap, is
// asked for again: the keys of its message are unsubscribed, and each half is subscribed. The backoff
// doubles, but is short while the other half gets values. Retries come after the messages that wait, and
// take turns with changes that never stop.
//
// A quiet key looks like a refused one, so retries have a budget. A connect fills it, and each minute and
// each newly wanted key add to it. Once it is spent, a valid key can wait for many minutes: if it was
// refused together with dozens of unknown keys, or with one unknown key and dozens of quiet ones. If the
// provider takes the whole list, refuses it for one unknown key and sends no first values, quiet keys can
// lose their subscriptions.
//
// Polling (poll*.go). A new key brings the next request forward, but waits for one that is under way, for
// Retry-After, and for the interval after a failure. A 4xx other than 401 and 429 starts the same search by
// halves. While the provider refuses all keys, the feed is down, and makes its regular requests and the
// retries of its budget.
//
// Doubting (doubt.go). A value is removed if its key's renewal stays unanswered, or if polls that the
// provider accepts go on leaving the key out. A key that has had only one value on this connection, or has
// ever been slow to answer, may just be quiet, and keeps its value. If the provider sends no first values,
// a busy key that falls quiet loses its value at its next renewal.
//
// Releasing (socket_leftover.go). A released key is removed from the state, even while the provider is down. If
// its values keep coming, it is unsubscribed again, twice at most. If the provider refuses to unsubscribe a
// key that sends nothing, the key takes one of the provider's places until the next connect.
//
// Comparing (state.go). The topic's state is compared with the wanted keys every CompareEvery. That removes
// unwanted keys after a partition, asks again for keys that have expired, and publishes values again that
// a neighbouring feed's gap has marked. Evicted keys are asked for again after each release, and every
// repairEvery. Once all fit, the state is published anew, which clears its mark, unless another feed or a
// publisher has keys in the topic.
package reconciler
