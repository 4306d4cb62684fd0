package cluster

import "freshet/cluster/agree"

// heldAcks are responses to publishes from other relays, which wait until the history has their events.
// They are guarded by Node.relayMu.
type heldAcks struct {
	queue     []agree.Envelope // in order, since a relay takes the responses to its batches only in order
	isSending bool             // sendAcks runs
}

// holdAck reports whether it has taken a message, to send it after the next write. relayMu is held.
func (w *historyWriter) holdAck(m agree.Envelope) bool {
	mustWait := w.acks.isSending || w.waits.mustWait()
	if !mustWait || !w.isAck(m.Message) {
		return false
	}
	w.acks.queue = append(w.acks.queue, m)
	if !w.acks.isSending {
		w.acks.isSending = true
		go w.sendAcks()
	}
	return true
}

// isAck reports whether a message is this relay's response to a publish, on a link or a detour.
func (w *historyWriter) isAck(m agree.Message) bool {
	if pass, ok := m.(agree.Pass); ok && pass.From == w.node.Name {
		m, _ = agree.ParseMessage(pass.Body, 0)
	}
	_, ok := m.(agree.Published)
	return ok
}

// sendAcks sends the held responses, each after a write, until none is left.
func (w *historyWriter) sendAcks() {
	n := w.node
	n.relayMu.Lock()
	defer n.relayMu.Unlock()
	for len(w.acks.queue) > 0 {
		acks := w.acks.queue
		w.acks.queue = nil
		n.relayMu.Unlock()
		w.awaitWrite()
		n.relayMu.Lock()
		for _, m := range acks {
			if l := n.links.queue(m.To, m.Message); l != nil {
				l.WakeWriter()
			}
		}
	}
	w.acks.isSending = false
}
