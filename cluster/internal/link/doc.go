// Package link carries the messages of package agree over one connection between two relays. It knows no
// node and no members, and never dials: package cluster makes the handshake, and passes the Wire to New.
//
//	Queue ─▶ pending frames, or a topic's queue ─▶ deflater ─▶ Wire ─▶ inflater ─▶ the peer's Run
//
// A link is a duplex stream of frames between two relays. A frame is a length of four bytes, big endian, and
// that many bytes of a message. Under pingMark it is a ping: the clock of its sender, which the other side
// sends back negated.
//
// Both sides ping every PingEvery. A side that hears nothing for its silenceLimit ends the link. Most pings
// have the clock 0, which is not answered: with a thousand relays, answers would be half the work of an idle
// relay. The first frame is a ping, so that each side knows the other's clock before it reads a time.
//
// A message that is longer than a frame, such as a copy of a topic, travels in parts. Messages about other
// topics go between them (queue.go). deflate.go says how frames are compressed.
//
// A commit takes three writes between owner and standby. A publish at another relay adds two, or one at the
// standby, and each relay that follows the topic adds one.
//
// Waking a goroutine costs more than a small write. So a sender writes its frames itself where that cannot
// block, and the reader hands over all that it has read at once. The link's writer sends the rest: pings,
// batches, long messages, and what the socket had no room for.
//
// On a link that may be slow, topics take turns (queue.go), and an edge skips what has waited too long
// (lag.go). A link with an edge outlasts TCP's retransmissions, and a far one asks for BBR (route.go), which
// it brakes when the path's queue overflows (overflow.go).
//
// Older events, and topics without keys that are over 2 s late, together get at most half of a crowded link,
// plus whatever is idle (backlog.go). A topic keeps its own turn if it lacks over half of its retention, or
// keeps falling behind on an overloaded path. A link with an edge may be silent for eight round trips more
// than another, which delays no failover.
//
// Link.Run owns a reader and a writer, and itself ends the link when nothing is heard. What is still queued
// then is lost. Link.Queue has one caller at a time. The relay calls ReviewQueues every PingEvery.
package link
