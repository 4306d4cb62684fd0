package relay

import (
	"net/netip"
	"sync"
)

// maxBatchShare is one client's part of maxBatchMemory. It has room for a batch at all limits.
const maxBatchShare = 192 << 20

// batchShares counts the batch memory of each IPv4 address and IPv6 /64.
type batchShares struct {
	mu    sync.Mutex
	bytes map[netip.Prefix]int64
}

// add changes a client's count, unless it would exceed maxBatchShare.
func (s *batchShares) add(client netip.Addr, delta int64) bool {
	client = client.Unmap()
	network, _ := client.Prefix(min(client.BitLen(), 64)) // the length is in range
	s.mu.Lock()
	defer s.mu.Unlock()
	switch total := s.bytes[network] + delta; {
	case total > maxBatchShare:
		return false
	case total == 0:
		delete(s.bytes, network)
	case s.bytes == nil:
		s.bytes = map[netip.Prefix]int64{network: total}
	default:
		s.bytes[network] = total
	}
	return true
}
