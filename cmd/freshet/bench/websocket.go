//go:build linux

package bench

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/gobwas/ws"
)

// readWebSocket upgrades connection i, and reads it until it fails or the relay closes it.
func (r *run) readWebSocket(conn net.Conn, target *url.URL, i int, s *subscriber, answered func()) error {
	in, _, err := ws.Dialer{}.Upgrade(conn, target)
	if err != nil {
		return fmt.Errorf("upgrade to WebSocket: %w", err)
	}
	if in == nil {
		in = bufio.NewReader(conn)
	}
	answered()
	var payload, block []byte
	for {
		h, err := ws.ReadHeader(in)
		if err == nil {
			payload = slices.Grow(payload[:0], int(h.Length))[:h.Length]
			_, err = io.ReadFull(in, payload)
		}
		switch {
		case err != nil:
		case h.OpCode == ws.OpClose:
			err = errEnded
		case h.OpCode == ws.OpPing:
			err = ws.WriteFrame(conn, ws.MaskFrame(ws.NewPongFrame(payload)))
		case h.OpCode == ws.OpText:
			block = appendAsBlock(block[:0], payload)
			err = r.received(i, s, block, time.Now())
		}
		if err != nil {
			return fmt.Errorf("read a WebSocket: %w", err)
		}
	}
}

// appendAsBlock appends what a subscriber checks of a message, as an SSE block. A JSON parser would
// cost the generator more than a delivery costs the relay.
func appendAsBlock(dst, message []byte) []byte {
	if _, rest, ok := bytes.Cut(message, []byte(`"event":"`)); ok {
		kind, _, _ := bytes.Cut(rest, []byte(`"`))
		return fmt.Appendf(dst, "event: %s\n\n", kind)
	}
	_, data, _ := bytes.Cut(message, []byte(`"data":"`))
	return append(append(append(dst, dataPrefix...), data...), blockEnd...)
}

// againstSSE compares WebSocket with SSE over HTTP/2 under the same load. SSE runs twice between two
// runs of WebSocket, so that a drift of the machine affects both.
func againstSSE(limit float64) judge {
	return func(ctx context.Context, s *Suite, first *Result) (verdict, error) {
		cpu := map[string]float64{"ws": first.ServerCPU / 2}
		heap := map[string]float64{"ws": first.HeapPerSubscriber / 2}
		for _, protocol := range []string{"h2", "h2", "ws"} {
			load := first.load
			load.Protocol = protocol
			r, err := s.load(ctx, load)
			if err != nil {
				return verdict{}, err
			}
			cpu[protocol] += r.ServerCPU / 2
			heap[protocol] += r.HeapPerSubscriber / 2
		}
		cpuRatio, heapRatio := cpu["ws"]/cpu["h2"], heap["ws"]/heap["h2"]
		measured := fmt.Sprintf("%.2f us a delivery = %.2fx SSE's, %.2f KiB of heap a connection = %.2fx",
			cpu["ws"], cpuRatio, heap["ws"]/1024, heapRatio)
		return verdict{measured, fmt.Sprintf("<= %.2fx each", limit), max(cpuRatio, heapRatio) <= limit}, nil
	}
}
