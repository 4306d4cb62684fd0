//go:build linux

package bench

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"freshet/cmd/freshet/child"
)

// A mirroring says which part mirrors have in a Load.
type mirroring uint8

const (
	noMirrors mirroring = iota
	atMirror            // the subscribers are served by a mirror, which is the process that is measured
	asMirrors           // the subscribers pull as mirrors do
)

// startMirror starts a mirror of a relay.
func (s *Suite) startMirror(ctx context.Context, of *child.Process) (*child.Process, error) {
	cmd := child.Relay(ctx, "-public", "127.0.0.1:0", "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-self-signed",
		"-set", "log.level=error", "-set", "limits.address_share=1", "-set", "mirror.of="+of.URL("plain"))
	cmd.Stderr = s.Log
	return child.Start(cmd)
}

// frames handles bytes in the format mirror.v1.
func (s *subscriber) frames(p []byte, now time.Time, c *counts) {
	const header, eventHeader = 5, 26
	s.open(c)
	s.partial = append(s.partial, p...)
	for p = s.partial; len(p) >= header; {
		end := header + int(binary.BigEndian.Uint32(p[1:]))
		if end > len(p) {
			break
		}
		if p[0] == 'e' && end > header+eventHeader {
			event := p[header+eventHeader : end]
			s.block(event[max(0, bytes.Index(event, dataPrefix)):], now, c)
		}
		p = p[end:]
	}
	s.partial = append(s.partial[:0], p...)
}

// againstNoMirrors compares with the same load on a relay and its subscribers. That runs twice
// between two runs with mirrors, so that other work of the machine affects both.
func againstNoMirrors(limit float64) judge {
	return func(ctx context.Context, s *Suite, first *Result) (verdict, error) {
		l, with := first.load, first.load.mirroring
		cpu := map[mirroring]float64{with: first.ServerCPU / 2}
		for _, l.mirroring = range []mirroring{noMirrors, noMirrors, with} {
			r, err := s.load(ctx, l)
			if err != nil {
				return verdict{}, err
			}
			cpu[l.mirroring] += r.ServerCPU / 2
		}
		ratio := cpu[with] / cpu[noMirrors]
		measured := fmt.Sprintf("%.2f us a delivery = %.2fx the %.2f us from a relay to a subscriber", cpu[with], ratio, cpu[noMirrors])
		return verdict{measured, fmt.Sprintf("<= %.1fx", limit), ratio <= limit}, nil
	}
}
