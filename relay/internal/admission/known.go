package admission

import (
	"hash/maphash"
	"net/netip"
	"sync/atomic"
)

// A Rank is what an address has been seen to do. Before a request, nothing else tells clients apart.
type Rank uint8

const (
	WasTurnedAway Rank = iota // by a full relay; a Queue treats it as Unknown
	Unknown
	Recurs // a mirror, or a health check
	HasPublished
)

// Known remembers the ranks of addresses. It is safe for concurrent use, and its zero value is empty.
type Known struct {
	publishers, recurring, turnedAway addressSet
}

// NotePublisher remembers a client that has shown a publisher's credential.
func (k *Known) NotePublisher(client netip.Prefix) { k.publishers.add(client) }

// NoteRecurring remembers a mirror, or a client that has made a health check.
func (k *Known) NoteRecurring(client netip.Prefix) { k.recurring.add(client) }

// NoteTurnedAway remembers a client that a full relay has refused.
func (k *Known) NoteTurnedAway(client netip.Prefix) { k.turnedAway.add(client) }

// RankOf returns the highest rank of a client. k may be nil.
func (k *Known) RankOf(client netip.Prefix) Rank {
	switch {
	case k == nil || !client.IsValid():
		return Unknown
	case k.publishers.has(client):
		return HasPublished
	case k.recurring.has(client):
		return Recurs
	}
	return k.RankAsViewer(client)
}

// RankAsViewer returns Unknown or WasTurnedAway.
func (k *Known) RankAsViewer(client netip.Prefix) Rank {
	if k.turnedAway.has(client) {
		return WasTurnedAway
	}
	return Unknown
}

// An addressSet remembers clients in fixed memory. A client can push out another one.
type addressSet struct {
	slots [1 << 15]atomic.Uint32
}

var seed = maphash.MakeSeed()

func (s *addressSet) find(client netip.Prefix) (slot *atomic.Uint32, fingerprint uint32) {
	hash := maphash.Comparable(seed, client.Addr().As16())
	return &s.slots[hash%uint64(len(s.slots))], uint32(hash>>32) | 1
}

func (s *addressSet) add(client netip.Prefix) {
	slot, fingerprint := s.find(client)
	if client.IsValid() && slot.Load() != fingerprint { // most calls write nothing
		slot.Store(fingerprint)
	}
}

func (s *addressSet) has(client netip.Prefix) bool {
	slot, fingerprint := s.find(client)
	return slot.Load() == fingerprint
}
