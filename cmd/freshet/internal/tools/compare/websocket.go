//go:build linux

package main

import (
	"bufio"
	"context"
	"crypto/tls"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsflate"
	"github.com/gobwas/ws/wsutil"
)

const bunName = "Bun"

//go:embed bun.js
var bunScript []byte

func bun(binary string) contender {
	return contender{name: bunName, start: func(ctx context.Context, dir string, s setup) (*server, error) {
		script := filepath.Join(dir, "bun.js")
		if err := os.WriteFile(script, bunScript, 0o600); err != nil {
			return nil, err
		}
		cmd := exec.CommandContext(ctx, binary, script, filepath.Join(dir, "tls.pem"), s.compressor)
		cmd.Env = append(os.Environ(), "NODE_ENV=production", "DO_NOT_TRACK=1")
		return startChild(cmd)
	}}
}

func websocketFanout(t *trial) {
	n := t.scaled(1000)
	cpu, _ := t.deliveryCost(n, 1, 1, 20)
	t.record(metric{label: "WebSocket: CPU per delivery: " + commas(n) + " connections, 20 events/s", unit: "us"}, cpu)
	size := float64(t.audience.received.Load()) / float64(t.audience.delivered.Load())
	t.record(metric{label: "WebSocket: bytes per delivery, uncompressed", unit: "B"}, size)
}

func websocketWide(t *trial) { t.wideAudience("WebSocket: ", 0) }

func websocketPost(t *trial) {
	n := t.scaled(2000)
	cpu, got := t.deliveryCost(n, 1, n, n)
	label := fmt.Sprintf("WebSocket: CPU per POST and delivery: %s topics, %[1]s events/s", commas(n))
	t.record(metric{label: label, unit: "us", maxRatio: 1.4}, cpu)
	t.record(metric{label: "WebSocket: p99 latency of those POSTs", unit: "ms"}, p99(got))
}

// A webSocket is a viewer that passes each message to check.
type webSocket struct {
	tls         *tls.Conn
	in          *bufio.Reader
	check       func(message []byte) error
	windowBytes int // how much text is kept to inflate messages; 0 = check gets them as they came
	window      deflateWindow
	message     []byte
}

// joinWebSocket opens a viewer of numbered events.
func (a *audience) joinWebSocket(ctx context.Context, path string, wait func()) (viewer, error) {
	w, err := a.dialWebSocket(ctx, path, wait)
	if err != nil {
		return nil, err
	}
	s := &stream{open: !a.greeted && !a.fromState}
	w.check = func(message []byte) error {
		a.received.Add(int64(len(message)))
		return a.receiveMessage(s, message)
	}
	if err := awaitOpen(w, s); err != nil {
		w.tls.NetConn().Close()
		return nil, err
	}
	return w, w.tls.SetDeadline(time.Time{})
}

// readWebSocket opens a WebSocket, passes its messages to check until ctx ends, and returns its TCP connection.
func (a *audience) readWebSocket(ctx context.Context, path string, windowBytes int, check func([]byte) error) (net.Conn, error) {
	w, err := a.dialWebSocket(ctx, path, func() {})
	if err != nil {
		return nil, err
	}
	w.windowBytes, w.check = windowBytes, check
	go a.watch(w)
	return w.tls.NetConn().(*lateConn).Conn, w.tls.SetDeadline(time.Time{})
}

// dialWebSocket is dialTLS followed by the upgrade.
func (a *audience) dialWebSocket(ctx context.Context, path string, wait func()) (*webSocket, error) {
	target, err := url.Parse("wss://" + a.address + path)
	if err != nil {
		return nil, err
	}
	config := clientTLS.Clone()
	config.NextProtos = []string{"http/1.1"}
	conn, err := a.dialTLS(ctx, config, wait)
	if err != nil {
		return nil, err
	}
	var dialer ws.Dialer
	if a.deflates {
		dialer.Extensions = append(dialer.Extensions, wsflate.Parameters{}.Option())
	}
	in, handshake, err := dialer.Upgrade(conn, target)
	if err == nil && len(handshake.Extensions) != len(dialer.Extensions) {
		err = errors.New("the server has declined compression")
	}
	if err != nil {
		conn.NetConn().Close()
		return nil, err
	}
	if in == nil { // nothing has followed the response yet
		in = bufio.NewReader(conn)
	}
	return &webSocket{tls: conn, in: in}, nil
}

// step handles one frame.
func (w *webSocket) step() error {
	header, err := ws.ReadHeader(w.in)
	if err != nil {
		return err
	}
	if !header.Fin {
		return errors.New("a message is fragmented, which this client does not support")
	}
	w.message = slices.Grow(w.message[:0], int(header.Length))[:header.Length]
	if _, err := io.ReadFull(w.in, w.message); err != nil {
		return err
	}
	if header.OpCode.IsControl() {
		return wsutil.HandleServerControlMessage(w.tls, wsutil.Message{OpCode: header.OpCode, Payload: w.message})
	}
	if header.Rsv1() && w.windowBytes > 0 {
		w.message, err = w.window.inflate(append(w.message, emptyBlock+finalBlock...), w.windowBytes)
		if err != nil {
			return err
		}
	}
	return w.check(w.message)
}
