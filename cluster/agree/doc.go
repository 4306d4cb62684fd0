// Package agree is the protocol by which relays agree on the order of each topic's events. It does no I/O: package cluster hands it
// messages, requests and the time, and carries out what it decides. Tests run whole clusters of it in virtual time (sim_test.go).
//
// Each topic is agreed on separately. One relay is its owner, which puts the events in order. Another is its standby, which holds a
// copy. Other relays that have subscribers for the topic follow it.
//
//	publisher ──► any relay ──Publish──► owner ──Append──► standby
//	                        ◄─Published─  │  ◄────Ack─────
//	                                      └──Entries──► follower ──Entries──► follower
//
// # How a topic gets an owner and a standby
//
// For each topic, every relay computes the same order of relays from their names and the topic's (placement.go). The first one should
// own the topic. So a relay that has a publisher or a subscriber for a new topic asks that one. It asks all the others whether somebody
// owns the topic already, and becomes the owner if nobody does (takeover.go).
//
// With the first event the owner needs a standby. It takes the next relay in the order, in another region if there is one, and sends it
// a copy of its log (commit.go, standby.go).
//
// When relays come and go, another relay can become the first. The owner then makes that one its standby, and hands the topic over once
// the copy is complete, so that no publisher waits for the copying (handover.go). A relay that shuts down hands its topics to their
// standbys. The owner of a feed's log chooses the next owner itself (handover_place.go).
//
// # How an event is committed
//
//  1. Any relay accepts the event and sends it to the owner, with a key: the publisher's, or one that the relay makes up (publish.go).
//     Events travel in batches. Several can be on their way, and the owner takes them in order.
//  2. The owner knows by the key whether the event is a repetition. If not, it appends the event to its log.
//  3. The owner sends the event to the standby, which acknowledges it. Now the event is committed (commit.go).
//  4. The owner shows it to its subscribers, sends it to the followers, and answers the relay, which answers the publisher.
//
// A standby whose answer is a second late is replaced. The events wait until the new one has acknowledged them. Only an owner that has no
// other relay in view commits alone.
//
// In each region one relay follows the owner, and the others there follow that one. So an event crosses into a region once (follow.go,
// parent.go).
//
// # Far from the owner
//
// An edge's path may carry less than its topics need. Three rules serve its viewers all the same:
//
//   - It vouches for a log only while the delays on the whole way from the owner are short (lag.go).
//   - If events have waited too long for it, it goes on from the state (follow_skip.go).
//   - It begins a topic with the state, and gets the older events later (follow_older.go).
//
// For the last, the parent answers as if it had evicted its whole log, and the edge opens the topic:
//
//	edge ───Follow, StateFirst─► parent
//	     ◄──Begin, HasOlder────           the state at the head; Entries flow from here on
//	     ───olderRequest───────►
//	     ◄──olderEvents ...────           an ordinary copy up to that head, which any other message overtakes
//
// The edge continues that copy with the events that it has got meanwhile, and shows the result in place of its
// log. Until then, subscribers who need the older events wait ([Backfill]). It gives them up once its own log
// evicts, and asks again if its parent changes, or after a restart.
//
// To takeovers and merges, such a log is one with evicted events. A candidate only takes care to fetch the older
// events first, if another relay has them. Relays that may own topics always copy the whole log, and so does an
// edge that becomes the standby.
//
// # What a position says
//
// Each event has a position, such as 9-5: epoch 9, sequence 5. Sequences count through the whole log. An epoch belongs to one owner with
// one standby. The owner draws a number above all that it has heard of for the topic (epochs.go), and
// nobody else ever appends events in that epoch. The lineage
// of a log says where each epoch begins:
//
//	lineage   7 from 1, 9 from 5        events   7-1 7-2 7-3 7-4 9-5 9-6
//
// So two logs that both have 9-5 are equal up to there. Relays compare lineages to find where two logs part (lineage.go).
//
// A log remembers the epochs of all events that it keeps, and its last 1,024 that had events. A request or a page of the history names only
// the last 128, and the receiver of a copy completes and checks that (copy_check.go). A log that is too old to compare loses, and leaves a
// gap and its values (seniority.go).
//
// # When the owner dies
//
// If a link is silent for a second, the relays at its ends take each other for gone (peers.go). If one of them owned a topic, the next
// relay in the order becomes a candidate (takeover.go):
//
//	candidate ──Inquire 12──► all relays that it can reach
//	          ◄──Have────────  the lineage of each one's log, and a promise
//
// In four steps:
//
//  1. The candidate draws a new epoch, here 12, and asks all others what they have.
//  2. Each promises to refuse every owner whose epoch is not based on 12 or a later one. A relay that still reaches the owner says so
//     instead. Then the candidate follows that owner, and a third relay passes on what they send each other (detour.go).
//  3. When all have answered, or after half a second, the candidate fetches the best log, unless its own is. That of the standby has
//     all that was ever shown.
//  4. The candidate owns the topic in epoch 12, and looks for a standby. Relays send it the events that the old owner has not answered.
//     If one was committed all the same, the new owner knows its key.
//
// The candidate needs one promise at least. If nobody answers, it may itself be the one that is cut off. Then it waits until gossip has
// no other relay in view.
//
// A relay that has just taken the same topic over many times waits before the next (takeover_rate.go).
//
// An owner that was only paused goes on sending events to its old standby. Because of its promise, that relay refuses them and names the
// new owner. So the old owner steps down. Nobody has seen those events, and it publishes them again at the new owner.
//
// # Which topics go first
//
// A topic that somebody uses does all that at once. The others take turns, at a pace that keeps the queues short (turns.go), and have
// one copy until then. A subscriber or a publisher at any relay ends the wait, since relays answer each other's requests at once.
// Of those that wait, topics with recent events come first, since they may have forked.
//
// # After a partition
//
// During a partition each side has an owner and goes on. So there are two logs, equal up to the fork. When the sides see each other again,
// all relays compute the same order. Each owner that is not the first relay in it asks the first to be its standby. That is where they meet:
//
//  1. If the relay that is asked knows another owner, it compares the two (claim.go). If their logs have nothing in common,
//     the owner of the senior log stays; else the one that has a standby; else the one with the later epoch. The other steps down, and
//     follows.
//  2. The log that lost is now a lost branch. Each relay that holds it offers the events after the fork to the owner, which appends those
//     that it does not have, and answers where each one stands now (merge.go). If both branches changed a key, it appends the
//     later value again (merge_values.go). If somebody may have missed events, it appends a gap (merge_gaps.go, resume_audit.go).
//  3. When all have a place, the relay replaces the log that it shows. Each subscriber goes on in the new log, without the events that it
//     has seen already (log_route.go).
//
// If the branch dies with its relays instead, subscribers that have read it get a gap and the state (merge_abandoned.go).
//
// # What is promised
//
//  1. An event is shown, and its publisher answered, only when owner and standby both hold it. The exception is an owner that has no other
//     relay in view.
//  2. All relays show a topic's events in one order. During a partition each side has its own order. Afterwards there is one again, with
//     the events of both sides: those of the lost branch come late, after newer ones.
//  3. What was shown is not lost as long as one relay lives that holds it.
//  4. A subscriber that comes to any relay with the last id that it saw gets each later event once, or is told of a gap.
//  5. Every subscriber ends on each key's latest value, or is told of a gap or a partial state.
//
// After a partition, some clients may get some of its events twice. Most of them came with an id that an origin or a publisher chose: such an
// id does not say on which side the client was (ids.go). docs/reference/edge-cases.md lists all cases.
//
// # How to read the code
//
// A [Relay] is one process's part in all topics. One goroutine calls it. Nothing here blocks, reads a clock or starts a goroutine. In each
// topic a relay has one role: follower, standby, candidate, owner, or sealed, while it hands the topic over. Each input ends in
// Relay.reconcile (topic.go), which looks at the topic and does what is due. [Relay.Take] returns the messages to send and the decisions to
// carry out.
//
//	relay.go topic.go message.go decision.go         what goes in and out, and the state of a topic
//	placement.go peers.go detour.go                  who should own a topic; who is here, and how to reach them
//	takeover.go claim.go standby.go handover*.go     how a topic gets an owner and a standby
//	review.go turns*.go                              in which order and at which pace all topics do
//	publish.go commit.go end*.go                     how an event is committed, and how a topic ends
//	follow*.go parent.go priority.go                 how the log comes to other relays
//	merge*.go resume*.go log_route.go ids.go         how a lost branch is merged, and where subscribers go on
//	log*.go lineage.go records.go                    the log of a topic, and what is remembered of it
//	feed.go source.go                                what an origin sends, and when it is asked
//	expiry.go snapshot.go                            how an owner removes old keys, and replaces a state
//	versions*.go                                     how it keeps outdated events of a key out
//	rules.go memory*.go                              rules by topic, and eviction by age and memory
//	state_repair.go                                  how a relay regains the keys that a smaller limit has cost
//	backlog.go underway.go                           how long a relay waits for an answer on a slow link
//	vouch.go lag.go                                  whether a log is known to be current
//	forget*.go room.go history.go survey.go          what is dropped, what is on the disk, whether all is safe
//	absence.go presence.go                           whether a log from an old disk is still the cluster's
package agree
