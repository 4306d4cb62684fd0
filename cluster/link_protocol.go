package cluster

import (
	"fmt"
	"net/http"
	"strconv"

	"freshet/cluster/agree"
)

// Protocol is the oldest version of the link protocol that this relay speaks. Two relays use the
// newest version that both speak; see agree.Protocol2.
const Protocol = 1

// protocolRange is the versions of the link protocol that a relay speaks, inclusive.
type protocolRange struct{ min, max uint8 }

var supportedProtocols = protocolRange{Protocol, agree.Protocol2}

func (p protocolRange) String() string {
	if p.min == p.max {
		return strconv.Itoa(int(p.min))
	}
	return fmt.Sprintf("%d to %d", p.min, p.max)
}

// negotiate returns the newest version in both ranges.
func (p protocolRange) negotiate(peer protocolRange) (uint8, error) {
	if v := min(p.max, peer.max); v >= max(p.min, peer.min) {
		return v, nil
	}
	return 0, fmt.Errorf("it speaks link protocol %v, this relay speaks %v", peer, p)
}

func (p protocolRange) setHeaders(h http.Header) {
	h.Set(headerProtocol, strconv.Itoa(int(p.min)))
	h.Set(headerMaxProtocol, strconv.Itoa(int(p.max)))
	h.Set(headerFeatures, strconv.FormatUint(uint64(agree.SupportedFeatures()), 16))
}

// protocolsOf reads a peer's range. A relay that speaks only protocol 1 sends no maximum.
func protocolsOf(h http.Header) protocolRange {
	oldest, _ := strconv.ParseUint(h.Get(headerProtocol), 10, 8)
	newest, _ := strconv.ParseUint(h.Get(headerMaxProtocol), 10, 8)
	return protocolRange{uint8(oldest), uint8(max(oldest, newest))}
}

// protocol returns the version in use on the link to a relay; 0 if there is no link.
func (ls *Links) protocol(name string) uint8 {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if p := ls.peers[name]; p != nil && p.link != nil {
		return p.link.Wire().Protocol
	}
	return 0
}

// featuresOf reads the features that a peer declares. Releases before 0.3.0 declare none.
func featuresOf(h http.Header) agree.Features {
	features, err := strconv.ParseUint(h.Get(headerFeatures), 16, 64)
	if err != nil {
		return 0
	}
	return agree.Features(features)
}

// features returns what a relay has declared on its link; none if there is no link.
func (ls *Links) features(name string) agree.Features {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if p := ls.peers[name]; p != nil && p.link != nil {
		return p.link.Wire().Features
	}
	return 0
}
