package netloop

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"testing"
	"unsafe"
)

func TestSlim(t *testing.T) {
	if tlsBuffers.hand < 0 || tlsBuffers.raw < 0 {
		t.Fatal("tls.Conn has other fields than slim knows")
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		a, b := net.Pipe()
		client := tls.Client(a, &tls.Config{InsecureSkipVerify: true, MaxVersion: version})
		server := tls.Server(b, testTLS())
		done := make(chan error, 1)
		go func() {
			if _, err := io.WriteString(client, "sent with the handshake"); err != nil {
				done <- err
				return
			}
			_, err := io.ReadFull(client, make([]byte, 100<<10))
			done <- err
		}()
		if err := server.Handshake(); err != nil {
			t.Fatal(err)
		}
		kept := func() (n int) {
			for _, offset := range []int{tlsBuffers.hand, tlsBuffers.raw} {
				n += (*bytes.Buffer)(unsafe.Add(unsafe.Pointer(server), offset)).Cap()
			}
			return n
		}
		if version == tls.VersionTLS13 && kept() < 2<<10 {
			t.Errorf("a tls.Conn keeps only %d bytes: slim is of no use any more", kept())
		}
		slim(server)
		if kept() > 64 {
			t.Errorf("a slim tls.Conn keeps %d bytes", kept())
		}
		p := make([]byte, len("sent with the handshake"))
		if _, err := io.ReadFull(server, p); err != nil || string(p) != "sent with the handshake" {
			t.Errorf("read %q, %v", p, err)
		}
		if _, err := server.Write(make([]byte, 100<<10)); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		a.Close()
		b.Close()
	}
}

// A patientConn has no bytes until the test adds some.
type patientConn struct {
	net.Conn
	in *bytes.Buffer // nil during the handshake
}

func (c *patientConn) Read(p []byte) (int, error) {
	switch {
	case c.in == nil:
		return c.Conn.Read(p)
	case c.in.Len() == 0:
		return 0, errWouldBlock
	}
	return c.in.Read(p)
}

func TestSlimIfReadWaitsForTheEndOfARecord(t *testing.T) {
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	wire := &patientConn{Conn: b}
	client, server := tls.Client(a, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}), tls.Server(wire, testTLS())
	go func() { _, _ = io.WriteString(client, "a message") }()
	if err := server.Handshake(); err != nil {
		t.Fatal(err)
	}
	record := make([]byte, 100)
	n, err := b.Read(record)
	if err != nil {
		t.Fatal(err)
	}
	raw := (*bytes.Buffer)(unsafe.Add(unsafe.Pointer(server), tlsBuffers.raw))
	wire.in = new(bytes.Buffer)
	var got []byte
	for i := range n {
		wire.in.WriteByte(record[i])
		text, err := io.ReadAll(server)
		if got = append(got, text...); !isTemporary(err) {
			t.Fatal(err)
		}
		slimIfRead(server)
		if isLast := i == n-1; (raw.Cap() < bytes.MinRead) != isLast {
			t.Fatalf("after %d of %d bytes the buffer has room for %d", i+1, n, raw.Cap())
		}
	}
	if string(got) != "a message" {
		t.Errorf("read %q", got)
	}
}
