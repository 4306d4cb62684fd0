// Package cluster makes many relays one. It knows which relays are there and who owns each topic, and brings events from the owner
// to the others.
//
//	gossip (memberlist)                      links (mutual TLS)
//	     │ relays in view                          │ messages
//	 Members ──────────────► Node ◄─────────────► Links
//	                          │ one call at a time
//	                     agree.Relay    the protocol, without I/O
//	                          │ decisions
//	Rings (show, replace) ◄───┴───► Commit, Open, Resume, End (relay)
//	                                OwnershipChanged, Sources (feeds and origins that this relay pulls)
//
// Node joins the parts. It hands everything that happens to the protocol: a change of view, a link, a message, a call of this process, a
// time. Then it does what the protocol decides, in order: events go to Rings, messages to Links, answers to whoever waits. Package agree
// says what the protocol promises.
//
// Any relay forwards a publish to the topic's owner, normally the first relay by rendezvous hashing. The standby's
// acknowledgement makes the event visible and completes the publish. Each follower then appends the event to its ring,
// at the same position:
//
//	      relay A                     relay B                      relay C
//	POST ─▶ relay                                          GET ◀── relay
//	          │ Commit                                               ▲ LogGrew
//	       cluster ── publish ──▶ cluster, owner ── entries ──▶ cluster, follower
//	                                 │  ▲  │                         (its region's parent
//	                            append  ack └─ LogGrew ─▶ relay       may stand between)
//	                                 ▼  │
//	                              cluster, standby
//
// While the protocol is free, a publisher or a link's reader calls it on its own goroutine, and writes the resulting messages itself.
// Otherwise its input waits for the loop, which handles all that waits in one step. So an idle relay has no hand-offs, and a busy one batches.
//
// The ring is a relay's only copy of an event: the protocol serves peers from it, and subscribers read it
// without a lock. A gap from an origin is an entry of the log too, so it keeps its position in replays.
// Package relay commits through relay.Logs, which this package and relay/mirror implement, and they report
// each change of a log to topic.Set. The cluster alone decides how long a log lives: subscribers and counted
// holds (Node.Hold) keep it, at whichever relay they are. After a partition, the losing log is replaced as a
// whole. Each subscriber notices that on its next read, and asks where to continue and what to skip.
//
// A relay alone is a cluster of one. It opens no port, and has no gossip and no links.
//
// Members uses memberlist to know which relays are in view, and for nothing else. It tries all addresses of Join, and those where a relay
// was seen within a day, lost hubs first, until a relay is there. So a partition of any length heals. A cluster with a key needs no certificates: both
// sides of a link derive the same authority from the key. A cluster with neither key nor certificates works on loopback addresses only.
//
// Links keeps one connection between each two relays, with one stream of frames for everything. A stream of Server-Sent Events for
// each topic would be closer to what subscribers get, but one stream is better: messages keep their order, so that "I own this now" does
// not overtake the events before it; one timeout covers all topics; events of many topics share a compressor and a write; and numbers
// need not be parsed from text. Questions of operators are requests of their own, on the same listener.
//
// Links dials, authenticates and negotiates (link_handshake.go). Package internal/link then runs each
// connection: its frames, pings, queues and compression.
//
// An operator gets a log line for each event, not for each topic. roster logs which relays join, drain, leave, are lost and come back.
// changes logs how many topics changed hands, and whether topics lack a standby. joinFailures logs why a relay cannot join the others.
// Programs read the same from Node.Status.
//
// A relay that starts is ready when every topic in the cluster has its owner and its standby (node_ready.go). So nothing is lost if an
// operator waits for that before he stops the next relay.
//
// Relays compare their settings by exchanging hashes of them, never the values.
//
// Clocks may differ. A link corrects the times in messages when it reads them, so that a wrong clock does not make old events new.
//
// Strangers may reach the ports of gossip and links. A guard on each limits the connections whose peers have not proved that they have
// the key, and the bytes that are read from them.
//
// All of this runs on a Network. Package faultnet has one for tests, which can cut, delay, pause and kill.
//
// Node.Run owns these goroutines: the loop that calls the protocol; one that joins other relays; one that watches the view; one that
// makes this relay ready; one that writes the history; one that watches the links' lag; a watchdog for the protocol and the disk
// (node_watchdog.go); the links listener; and for each relay that this one dials, a dialer. Each link has three.
package cluster
