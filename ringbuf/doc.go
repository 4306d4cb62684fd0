// Package ringbuf keeps the log of one topic: a bounded sequence of Server-Sent Events in memory, from which
// any number of readers take what they need.
//
//	         first                                       head
//	           |                                           |
//	segments   [e e e e e e e][e e e e e e e e e e][e e e e . . .]
//	 dropped        ^                  ^                  ^  appender
//	 whole from   oldest             Cursor               writes here
//	 this end     (exact bound)      (one number)
//
// An event is stored as the bytes that subscribers get. They never change, so readers get slices of the log,
// without a copy and without a lock. A segment also keeps for each event where it ends, where its id line
// begins, and when it was committed.
//
// A [Position] is the permanent name of an event: epoch and sequence. A new epoch continues the sequence of
// the one before, and the lineage says where each epoch began. An event also has an id, in its "id:" line.
// That is the origin's id if a client can send it back and no other event here has it, else the position as
// text. Both can be looked up in constant time.
//
// A [Cursor] is only a sequence number. Since it has no pointer, a reader that stalls keeps no memory. If its
// place was evicted, the next read says how many events it has lost. Readers that wait register a [Waker].
// The ring tells it that there are new events, not which.
//
// An event can also have a compressed form. It is made once, for all subscribers, while some subscriber wants
// it ([Ring.StartDeflated]). It refers only to the last few KiB of the log's text, so everybody who has got
// these can use it. A [Deflater] compresses the events of many rings, within a limit of memory.
//
// An event can have a key, which says what it is about. The newest event of each key is the log's state
// ([Ring.Changes]). It stays when the ring evicts the event. A state that has lost keys says so
// ([Ring.Partial]). An index by key serves readers of a few keys ([Ring.Select]).
//
// The state also remembers as many removals as it may have keys, in an additional eighth of the ring's bytes.
//
// Rings that share a memory limit are ranked in an [EvictionQueue], which says what each loses next.
//
// The package starts no goroutine and reads no clock. Methods that change the ring lock a mutex, and
// can be called from any goroutine. Readers of the log lock nothing and never wait for a writer;
// readers of the state and the index share a read lock for a bounded amount of work. On the way
// from the ring to the socket they allocate nothing.
//
// The ring never shows more events than [Limits] allow. Its memory can exceed them by one segment. It can
// tell an evicted event from one that it never had. The head, the lineage and the id of the newest event stay
// when the events are gone. The ring does not check that an event is valid SSE.
package ringbuf
