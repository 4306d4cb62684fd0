package agree

import (
	"maps"
	"slices"
)

// A relay with smaller limits than the others loses keys that they still have, and so does every relay that
// copies its state. Such a loss is local (log_partial.go), and is repaired from a neighbour: the parent, the
// owner, the standby or a follower.
//
//	partial ──stateRequest──► each neighbour, once
//	        ◄─wholeState─────  only if its state is whole, and fits the asker's limits
//	        ──stateRepaired─► each neighbour, which may now ask again
//
// So a state that is partial everywhere is never copied. A relay also asks again when its limits change.
// Earlier releases skip these messages.

type (
	// stateRequest has the sender's limits for the topic.
	stateRequest struct {
		Topic
		Keys, Events, Bytes uint64
	}
	// wholeState is the sender's state at its newest visible event.
	wholeState struct {
		Topic
		At     Position
		Values []Entry
		Detail *StateDetail
	}
	stateRepaired struct{ Topic }
)

// eachNeighbour visits the relays with which this one replicates a complete log. isAsked says that the relay
// was sent a stateRequest, and is false again whenever that replication begins anew.
func (t *topic) eachNeighbour(visit func(name string, isAsked *bool)) {
	switch {
	case t.fed():
		visit(t.up.parent, &t.up.isAskedForState)
	case t.role == standby && t.standby.synced:
		visit(t.standby.owner, &t.standby.isAskedForState)
	case t.own != nil && t.own.synced && t.safe():
		visit(t.own.standby, &t.own.isAskedForState)
	}
	names := slices.AppendSeq(make([]string, 0, 8), maps.Keys(t.children)) // on the stack
	slices.Sort(names)
	for _, name := range names {
		visit(name, &t.children[name].isAskedForState)
	}
}

// allowStateRequests lets this relay ask its neighbours once more.
func (t *topic) allowStateRequests() {
	t.eachNeighbour(func(_ string, isAsked *bool) { *isAsked = false })
}

// hasSettledState reports whether no copy, merge or repair of the history is about to change the state.
func (r *Relay) hasSettledState(t *topic) bool {
	isIntact := t.staged == nil && t.damage == nil
	return r.complete(t) && isIntact && !t.log.ended.Erased()
}

func (r *Relay) needsStateRepair(t *topic) bool {
	return t.log.hasLocalLoss() && r.hasSettledState(t) && r.backfills[t.name] == nil
}

// requestState asks for the whole state. It waits for flush, so that a neighbour with the same limits has
// lost the same keys by then. Edges are not asked by their parents, since their paths may be slow.
func (r *Relay) requestState(t *topic) {
	if t.marked || !r.needsStateRepair(t) {
		return
	}
	limits := t.log.limits
	t.eachNeighbour(func(name string, isAsked *bool) {
		p := r.peers[name]
		if *isAsked || p == nil {
			return
		}
		*isAsked = true
		if p.Role != Edge || t.children[name] == nil {
			r.send(name, stateRequest{Topic(t.name), uint64(limits.Keys), uint64(limits.Events), uint64(limits.Bytes)})
		}
	})
}

func (r *Relay) onStateRequest(t *topic, from string, m stateRequest) {
	l := t.log
	isWhole := l.ring != nil && l.limits.Keys > 0 && !l.ring.Partial()
	if !isWhole || !r.hasSettledState(t) || !m.hasRoomFor(l) {
		return
	}
	r.feedChildren(t, l.visible) // the asker needs the events up to the state
	values, detail := l.checkpoint(0, l.visible)
	r.send(from, wholeState{m.Topic, l.position(l.visible), values, detail})
}

// hasRoomFor reports whether the asker could keep a log's state; see ringbuf.Limits.
func (m stateRequest) hasRoomFor(l *Log) bool {
	most := m.Keys
	if l.ring.HasSnapshot() {
		most = max(most, m.Events)
	}
	hasSameBytes := m.Bytes == uint64(l.limits.Bytes) // StateBytes also counts tombstones
	hasBytes := m.Bytes == 0 || hasSameBytes || uint64(l.ring.StateBytes()) <= m.Bytes/2
	return hasBytes && uint64(l.ring.Keys()) <= most
}

// onWholeState replaces the log by one with the same events and the whole state. So subscribers and mirrors
// that lack keys get the state again, and the history is rewritten.
func (r *Relay) onWholeState(t *topic, m wholeState) {
	if !r.needsStateRepair(t) || m.Detail == nil || !t.log.has(m.At) {
		return
	}
	if t.role == standby { // the Append that reports this commit may still be to come
		r.reveal(t, m.At.Seq)
	}
	l := t.log.withState(m)
	if l == nil {
		return
	}
	t.log = l
	r.announceReplacement(t)
	t.eachNeighbour(func(name string, _ *bool) { r.send(name, stateRepaired{m.Topic}) })
}

// withState returns the log's successor, whose state is a peer's, continued by the later events. It returns
// nil if those are evicted, or the result is partial too.
func (l *Log) withState(m wholeState) *Log {
	if m.At.Seq < l.base || m.At.Seq > l.visible {
		return nil
	}
	if hasLoss(l.after(l.base, l.visible)) { // the ring would take a gap for the value at its position
		return nil
	}
	replay := l.prefix(m.At.Seq, l.spans)
	replay.setState(m.Values, m.Detail)
	for _, e := range l.after(m.At.Seq, l.visible) {
		replay.append(&e)
	}
	if l.visible > replay.visible {
		replay.show(l.visible)
	}
	if replay.visibleRing().Partial() {
		return nil
	}
	if replay.ring.Keys() < l.visibleRing().Keys() { // a peer that once had a limit of 0 lacks keys without a mark
		return nil
	}
	next := *l
	next.ring, next.base, next.losses = replay.ring, replay.base, nil
	return &next
}
