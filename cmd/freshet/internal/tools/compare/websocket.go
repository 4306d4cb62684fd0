//go:build linux

package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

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
}

func websocketPost(t *trial) {
	n := t.scaled(2000)
	cpu, _ := t.deliveryCost(n, 1, n, n)
	label := fmt.Sprintf("WebSocket: CPU per POST and delivery: %s topics, %[1]s events/s", commas(n))
	t.record(metric{label: label, unit: "us", maxRatio: 1.4}, cpu)
}

// watchWebSocket opens a viewer that reads until ctx ends.
func (a *audience) watchWebSocket(ctx context.Context, path string) error {
	var s stream
	_, err := a.readWebSocket(ctx, path, 0, func(message []byte) error {
		_, data, isEvent := bytes.Cut(message, []byte("#"))
		if !isEvent {
			return nil
		}
		data, _, _ = bytes.Cut(data, []byte(`"`)) // freshet wraps it in JSON
		return a.count(&s, data)
	})
	return err
}

// readWebSocket opens a WebSocket, passes its messages to check until ctx ends, and returns its TCP connection.
// windowBytes is how much text it keeps to inflate messages; 0 = check gets them as they came.
func (a *audience) readWebSocket(ctx context.Context, path string, windowBytes int, check func([]byte) error) (net.Conn, error) {
	config := clientTLS.Clone()
	config.NextProtos = []string{"http/1.1"}
	dialer := ws.Dialer{Timeout: stallLimit, TLSClient: func(tcp net.Conn, _ string) net.Conn {
		closeWith(ctx, tcp)
		return tls.Client(tcp, config)
	}}
	if a.deflates {
		dialer.Extensions = append(dialer.Extensions, wsflate.Parameters{}.Option())
	}
	conn, buffered, handshake, err := dialer.Dial(ctx, "wss://"+a.address+path)
	if err != nil {
		return nil, err
	}
	if len(handshake.Extensions) != len(dialer.Extensions) {
		return nil, errors.New("the server has declined compression")
	}
	socket := struct {
		io.Reader
		io.Writer
	}{bufio.NewReader(conn), conn}
	if buffered != nil {
		socket.Reader = buffered
	}
	go func() { a.fail(fmt.Errorf("viewer: %w", readMessages(socket, windowBytes, check))) }()
	return conn.(*tls.Conn).NetConn(), nil
}

// readMessages reads until an error. Neither server fragments its messages.
func readMessages(socket io.ReadWriter, windowBytes int, check func([]byte) error) error {
	var window deflateWindow
	var message []byte
	for {
		header, err := ws.ReadHeader(socket)
		if err != nil {
			return err
		}
		message = slices.Grow(message[:0], int(header.Length))[:header.Length]
		_, err = io.ReadFull(socket, message)
		if err == nil && header.Rsv1() && windowBytes > 0 {
			message, err = window.inflate(append(message, emptyBlock+finalBlock...), windowBytes)
		}
		switch {
		case err != nil:
		case header.OpCode.IsControl():
			err = wsutil.HandleServerControlMessage(socket, wsutil.Message{OpCode: header.OpCode, Payload: message})
		default:
			err = check(message)
		}
		if err != nil {
			return err
		}
	}
}
