package faultnet

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// fault is the state of a path. It is immutable: a change replaces it.
type fault struct {
	cut           bool
	paused        [2]bool // the sender, the receiver
	delay, jitter time.Duration
	loss          float64       // share of packets
	rate          int           // bytes a second of each connection; 0: no limit
	changed       chan struct{} // closed when this state is replaced
}

// blocked reports whether nothing arrives on the path.
func (f *fault) blocked() bool { return f.cut || f.paused[0] || f.paused[1] }

// randomDelay returns the delay of something that is sent now.
func (f *fault) randomDelay() time.Duration {
	if f.jitter <= 0 {
		return f.delay
	}
	return f.delay + rand.N(f.jitter)
}

// path leads from one host to another.
type path struct {
	state atomic.Pointer[fault] // only Network.change sets it

	packets, packetBytes, lost atomic.Uint64
	streams, streamBytes, held atomic.Uint64
}

func newPath() *path {
	p := &path{}
	p.state.Store(&fault{changed: make(chan struct{})})
	return p
}

// Stats says what a path has carried.
type Stats struct {
	Packets     uint64 // that arrived
	PacketBytes uint64
	Lost        uint64 // packets: cut, dropped, or too many for a paused host
	Streams     uint64 // connections opened this way
	StreamBytes uint64 // written, even if they did not arrive
	Held        uint64 // how often a cut or a pause kept a reader waiting
}

func (p *path) stats() Stats {
	return Stats{
		Packets: p.packets.Load(), PacketBytes: p.packetBytes.Load(), Lost: p.lost.Load(),
		Streams: p.streams.Load(), StreamBytes: p.streamBytes.Load(), Held: p.held.Load(),
	}
}
