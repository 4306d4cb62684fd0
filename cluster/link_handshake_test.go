package cluster

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/flate"

	"freshet/cluster/agree"
	"freshet/cluster/faultnet"
	"freshet/cluster/internal/link"
	"freshet/cluster/internal/linktest"
)

// The bytes of a direct link, as release 0.3.0 sends them. They must stay readable.
const (
	goldenHeaders = "Connection: Upgrade\r\nFreshet-Deflate: 1\r\nFreshet-Features: %x\r\nFreshet-Max-Protocol: 2\r\n" +
		"Freshet-Process: z\r\nFreshet-Protocol: 1\r\nFreshet-Relay: %s\r\nUpgrade: freshet-link\r\n\r\n"
	goldenRequest  = "POST /link HTTP/1.1\r\nHost: %s\r\nContent-Length: 0\r\n"
	goldenResponse = "HTTP/1.1 101 Switching Protocols\r\n"

	goldenPing = "\x18" + "\x80\x00\x00\x08" + "\x0d\x23\x4c\xcf\x52\x43\x00\x00" // stored group, ping, 2000-01-01
	goldenAck  = "\x12" + "\x00\x00\x00\x05" + "\x0c\x01t\x07\x09"                // stored group, frame, Ack
)

var goldenMessage = agree.Ack{Topic: "t", Epoch: 7, Mark: 9}

// testLinks is one relay's Links, with its listener.
type testLinks struct {
	*Links
	listener net.Listener
	address  string
	got      chan agree.Message
}

func newTestLinks(t *testing.T, network *faultnet.Network, name string, secure bool) *testLinks {
	host := network.Host(name)
	listener, err := host.Listen(t.Context(), "tcp", host.Addr().String()+":7947")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	ls := &testLinks{listener: listener, address: listener.Addr().String(), got: make(chan agree.Message, 8)}
	ls.Links = &Links{
		name: name, process: 35, log: slog.New(slog.DiscardHandler), dial: host.Dial,
		peers: map[string]*peer{}, records: map[string]*peerRecord{}, onUp: func(string) {}, onDown: func(string) {},
		onMessages: func(_ string, batch []agree.Message) {
			for _, m := range batch {
				ls.got <- m
			}
		},
	}
	if secure {
		ls.identity, err = deriveIdentity(name, "", [][]byte{make([]byte, 32)})
		must(t, err)
	}
	return ls
}

func wantBytes(t *testing.T, r io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(r, got); err != nil || string(got) != want {
		t.Fatalf("read %q (%v)\nwant %q", got, err, want)
	}
}

// A puppet plays each side. It sends its first frames together with its handshake.
func TestDirectLinkGolden(t *testing.T) {
	for _, dials := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			network := faultnet.New()
			relay, puppet := newTestLinks(t, network, "relay", true), newTestLinks(t, network, "puppet", true)
			ours, theirs := fmt.Sprintf(goldenHeaders, uint64(agree.SupportedFeatures()), "relay"), fmt.Sprintf(goldenHeaders, 0, "puppet")
			var conn *tls.Conn
			if dials {
				go relay.connect(t.Context(), "puppet", puppet.address)
				tcp, err := puppet.listener.Accept()
				must(t, err)
				conn = tls.Server(tcp, puppet.identity.server())
				wantBytes(t, conn, fmt.Sprintf(goldenRequest, puppet.address)+ours)
				io.WriteString(conn, goldenResponse+theirs+goldenAck)
			} else {
				go relay.run(t.Context(), relay.listener)
				tcp, err := puppet.dial(t.Context(), "tcp", relay.address)
				must(t, err)
				config := puppet.identity.client("relay")
				config.NextProtos = []string{"http/1.1", "h2"}
				conn = tls.Client(tcp, config)
				io.WriteString(conn, fmt.Sprintf(goldenRequest, relay.address)+theirs+goldenAck)
				wantBytes(t, conn, goldenResponse+ours)
			}
			defer conn.Close()
			wantBytes(t, conn, goldenPing)
			if m := <-relay.got; m != goldenMessage {
				t.Errorf("received %+v", m)
			}
			relay.queue("puppet", goldenMessage).Flush()
			wantBytes(t, conn, goldenAck)
		})
	}
}

// A relay links directly where it can, and over HTTP/2 to a listener like that of release 0.2.0.
func TestLinkTransports(t *testing.T) {
	for _, x := range []struct{ secure, old bool }{{true, false}, {true, true}, {false, false}, {false, true}} {
		t.Run(fmt.Sprintf("%+v", x), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := faultnet.New()
				a, b := newTestLinks(t, network, "a", x.secure), newTestLinks(t, network, "b", x.secure)
				if x.old {
					go serveOnlyHTTP2(t.Context(), b)
				} else {
					go b.run(t.Context(), b.listener)
				}
				go a.connect(t.Context(), "b", b.address)
				time.Sleep(time.Minute + link.PingEvery/2)
				for _, pair := range [][2]*testLinks{{a, b}, {b, a}} {
					l := pair[0].queue(pair[1].name, goldenMessage)
					if l == nil || (l.Wire().Socket == nil) != x.old {
						t.Fatalf("the link of %s is %+v", pair[0].name, l)
					}
					l.Flush()
					if m := <-pair[1].got; m != goldenMessage {
						t.Errorf("received %+v", m)
					}
				}
			})
		})
	}
}

func serveOnlyHTTP2(ctx context.Context, ls *testLinks) {
	server, listener := &http.Server{Handler: ls, Protocols: new(http.Protocols)}, ls.listener
	server.Protocols.SetHTTP2(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	if ls.identity != nil {
		server.TLSConfig = ls.identity.serverNow()
		server.TLSConfig.NextProtos = []string{"h2"}
		listener = tls.NewListener(listener, server.TLSConfig)
	}
	context.AfterFunc(ctx, func() { server.Close() })
	server.Serve(listener)
}

// HTTP/1.1 is only for the upgrade, which has the checks of a link over HTTP/2.
func TestUpgradeRefusals(t *testing.T) {
	const upgrade = "POST /link HTTP/1.1\r\nHost: b\r\nUpgrade: freshet-link\r\n"
	for request, want := range map[string]string{
		"GET /load HTTP/1.1\r\nHost: b\r\n\r\n":                          "",
		"GET /load HTTP/1.1\r\nHost: b\r\nUpgrade: freshet-link\r\n\r\n": "",
		"OPTIONS * HTTP/1.1\r\nHost: b\r\n\r\n":                          "",
		upgrade + "Content-Length: 5\r\n\r\n":                            "",
		upgrade + "\r\n":                                                 "400",
		upgrade + "Freshet-Relay: c\r\nFreshet-Protocol: 1\r\n\r\n":      "403",
		upgrade + "Freshet-Relay: a\r\nFreshet-Protocol: 9\r\n\r\n":      "505",
	} {
		synctest.Test(t, func(t *testing.T) {
			network := faultnet.New()
			a, b := newTestLinks(t, network, "a", true), newTestLinks(t, network, "b", true)
			go b.run(t.Context(), b.listener)
			tcp, err := a.dial(t.Context(), "tcp", b.address)
			must(t, err)
			config := a.identity.client("b")
			config.NextProtos = linkALPN
			conn := tls.Client(tcp, config)
			defer conn.Close()
			io.WriteString(conn, request)
			response, _ := io.ReadAll(conn) // the relay closes it
			_, status, _ := strings.Cut(string(response), " ")
			if status, _, _ = strings.Cut(status, " "); status != want || b.linked("a") {
				t.Errorf("%q got %q, want status %q", request, response, want)
			}
			time.Sleep(time.Second) // net/http lingers after a request with an unread body
		})
	}
}

// readerConn is a connection that only reads.
type readerConn struct {
	net.Conn
	in io.Reader
}

func (c readerConn) Read(b []byte) (int, error)       { return c.in.Read(b) }
func (c readerConn) Write(b []byte) (int, error)      { return len(b), nil }
func (c readerConn) SetWriteDeadline(time.Time) error { return nil }
func (c readerConn) Close() error                     { return nil }

// A dialer gets the same messages from a response and its frames, however they are cut into packets.
func FuzzDirectLink(f *testing.F) {
	response := goldenResponse + fmt.Sprintf(goldenHeaders, 0, "b")
	var compressed bytes.Buffer
	frames, size := linktest.Frames(maxBatch + 1)
	if err := flate.StatelessDeflate(&compressed, bytes.Join(frames, nil), false, nil); err != nil {
		f.Fatal(err)
	}
	groupHeader := binary.AppendUvarint(nil, uint64(size)<<1|1)
	groupHeader = binary.AppendUvarint(groupHeader, uint64(compressed.Len()))
	f.Add([]byte(response + goldenPing + goldenAck + goldenAck[:7]))
	f.Add([]byte(response + goldenAck + string(groupHeader) + compressed.String() + goldenAck))
	f.Add([]byte("HTTP/1.1 505 \r\nContent-Length: 1\r\n\r\nx"))
	f.Fuzz(func(t *testing.T, b []byte) {
		read := func(in io.Reader) (got []agree.Message) {
			req, _ := http.ReadRequest(bufio.NewReader(strings.NewReader("POST /link HTTP/1.1\r\n\r\n")))
			_, w, err := requestUpgrade(&link.Socket{Conn: readerConn{in: in}}, req)
			if err != nil {
				return nil
			}
			w.Compress, w.Protocol = true, agree.Protocol2
			config := link.Config{Now: func() time.Time { return time.Unix(1, 0) }}
			err = link.New("b", w, config).Run(t.Context(), func(batch []agree.Message) {
				if got = append(got, batch...); len(batch) > maxBatch {
					t.Errorf("a batch of %d messages", len(batch))
				}
			})
			if err == nil {
				t.Error("a stream that ends is no error")
			}
			return got
		}
		if whole, cut := read(bytes.NewReader(b)), read(iotest.OneByteReader(bytes.NewReader(b))); !reflect.DeepEqual(whole, cut) {
			t.Errorf("%d messages at once, %d others byte by byte", len(whole), len(cut))
		}
	})
}
