package agree

import "cmp"

// Versions of the link protocol. Two relays speak the newest version that both know. An optional
// field or a new kind of message needs no new version; see Features.
const (
	// Protocol1 has only positional fields. A message with anything else ends the link.
	Protocol1 = 1
	// Protocol2 adds optional fields, and skips unknown fields and kinds.
	Protocol2 = 2
)

// protocol returns the version in use with a peer or, without a connection, the one it announces.
func (p *peer) protocol() uint8 {
	if p.connected() && p.negotiated != 0 {
		return p.negotiated
	}
	return cmp.Or(p.MaxProtocol, Protocol2)
}

// Negotiated records the protocol version of a new link. Call it right before LinkUp. Without it,
// Member.MaxProtocol applies.
func (r *Relay) Negotiated(name string, protocol uint8) {
	if r.peers[name] == nil {
		r.addPeer(Member{Name: name, State: Starting})
	}
	r.peers[name].negotiated, r.peers[name].declared = protocol, 0
}

// helloFor returns the body of the Pass that asks for a detour. An empty extension proposes
// protocol 2. A relay that speaks only protocol 1 ignores that request, so stale gossip delays a
// detour but never opens one whose messages the peer cannot read.
func helloFor(p *peer) []byte {
	hello := AppendMessage(nil, Hello{})
	if p.protocol() >= Protocol2 {
		return markExtended(hello, 0, len(hello))
	}
	return hello
}

// helloProtocol returns the version that a result of helloFor proposes.
func helloProtocol(hello []byte) uint8 {
	if hello[0]&extendedBit != 0 {
		return Protocol2
	}
	return Protocol1
}
