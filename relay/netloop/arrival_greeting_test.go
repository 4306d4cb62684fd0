package netloop

import (
	"bytes"
	"slices"
	"testing"

	"freshet/relay/clients"
)

// inRecords splits the message of a TLS record into records of at most size bytes.
func inRecords(record []byte, size int) (records []byte) {
	for part := range slices.Chunk(record[5:], size) {
		records = append(records, 22, 3, 1, byte(len(part)>>8), byte(len(part)))
		records = append(records, part...)
	}
	return records
}

func TestClientHelloIsCompleteWithItsLastByte(t *testing.T) {
	hello := clientHello(t)
	for _, size := range []int{3, 100, len(hello)} {
		sent := inRecords(hello, size)
		for n := range len(sent) + 1 {
			if got := hasClientHello(sent[:n]); got != (n == len(sent)) {
				t.Fatalf("records of %d bytes: complete is %v after %d of %d bytes", size, got, n, len(sent))
			}
		}
	}
	if !hasClientHello([]byte("GET / HTTP/1.1\r\n")) {
		t.Error("a request without TLS would wait for its error")
	}
}

// What has been decided about a connection's first bytes holds when more of them come.
func FuzzGreeting(f *testing.F) {
	f.Add(inRecords(clientHello(f), 200), 300)
	f.Add([]byte("PROXY TCP4 203.0.113.9 192.0.2.1 4711 443\r\nGET / HTTP/1.1\r\n"), 43)
	f.Add([]byte("\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\xcb\x00\x71\x09\xc0\x00\x02\x01\x12\x67\x01\xbb\x16"), 28)
	f.Add([]byte("POST / HTTP/1.1\r\n"), 2)
	f.Fuzz(func(t *testing.T, sent []byte, n int) {
		part := sent[:uint(n)%uint(len(sent)+1)]
		if hasClientHello(part) && !hasClientHello(sent) || hasFirstLine(part) && !hasFirstLine(sent) {
			t.Error("more bytes made the greeting incomplete")
		}
		client, size, err := parseProxyHeader(part)
		if err != nil {
			return
		}
		want, rest, err := clients.ReadHeader(bytes.NewReader(sent))
		if err != nil || (client == nil) != (want == nil) || !bytes.HasPrefix(sent[size:], rest) {
			t.Errorf("a header of %d bytes names %v; a reader finds %v before %q, and %v", size, client, want, rest, err)
		}
	})
}
