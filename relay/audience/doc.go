// Package audience counts the subscribers of each topic, and of the keys of some topics, over all relays
// of a cluster.
//
//	this relay's topics ─▶ Answer ─┐
//	                               ├▶ watch: totals ─▶ readers
//	other relays' ──────── Others ─┘
//
// It counts only while there is a [Reader]. Then a watch asks every relay once a second, this one included, for the
// changes since the last question. So the size of an answer depends on the number of changes, not on the number of
// topics.
//
// Readers have no queues. Each has a place in the list of changes. If a topic changes again, its entry moves to the end
// of the list. So a slow reader gets the latest number of each topic, and needs no memory for those between.
//
// [Keys] has such a watch for the keys of a [Scope], while that has a [KeyReader]: a publisher, or a feed.
// A topic's keys are counted only then, and for a minute afterwards.
//
//	streams, pages ─┐                                     ┌▶ totals ─▶ readers
//	                ├▶ interest.Table ─▶ Keys.Answer ─────┤
//	mirrors ────────┘                                     └▶ a mirror's report to its upstream
//
// Each key also has a [KeyClass], by which a feed gives out its places. It is decided where the viewer
// is; a relay can only lower that of a mirror's key. The sum has the best class of all relays.
//
// A relay with a new key notifies those that have asked, and they ask again at once. All of it is soft
// state: a scope that is not asked for expires, and so do the keys of a relay or mirror that falls silent.
// Whoever has lost its place gets all keys again. Each scope has one goroutine at every relay, and one more
// at a relay with readers.
package audience
