package netloop

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"golang.org/x/net/nettest"
)

func quietPair() (client, server net.Conn, stop func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, nil, err
	}
	defer l.Close()
	if client, err = net.Dial("tcp", l.Addr().String()); err == nil {
		server, err = l.Accept()
	}
	return quiet(client), quiet(server), func() { client.Close(); server.Close() }, err
}

func TestQuietConn(t *testing.T) { nettest.TestConn(t, quietPair) }

// net/http recognizes a client that has left by the operation's name.
func TestQuietConnReset(t *testing.T) {
	client, server, stop, err := quietPair()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	_ = client.(*quietConn).SetLinger(0)
	client.Close()
	_, err = server.Read(make([]byte, 1))
	if op, ok := err.(*net.OpError); !ok || op.Op != "read" || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a read error with ECONNRESET", err)
	}
}
