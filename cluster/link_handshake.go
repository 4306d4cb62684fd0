package cluster

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"freshet/cluster/internal/link"
)

// A link begins as POST /link, with the headers below in request and response. The dialer offers
// HTTP/1.1 and HTTP/2 by ALPN, and the other side's choice decides what carries the frames:
//
//   - Over HTTP/1.1 the request is an upgrade (RFC 9110, section 7.8). After the 101, frames travel
//     directly on the connection.
//   - Releases 0.1.0 and 0.2.0 speak only HTTP/2. The frames are the bodies of request and response.
//
// Without TLS the dialer tries the upgrade first.
const (
	headerRelay       = "Freshet-Relay"
	headerProcess     = "Freshet-Process"
	headerProtocol    = "Freshet-Protocol"     // the oldest version that the sender speaks
	headerMaxProtocol = "Freshet-Max-Protocol" // the newest
	headerFeatures    = "Freshet-Features"     // agree.Features in hex
	headerDeflate     = "Freshet-Deflate"      // 1: frames travel in groups, see internal/link/deflate.go
	linkPath          = "/link"
	upgradeToken      = "freshet-link"
)

// linkALPN is in order of preference.
var linkALPN = []string{"http/1.1", "h2"}

var errNoUpgrade = errors.New("no response to the upgrade")

// connect opens a link and runs it.
func (ls *Links) connect(ctx context.Context, name, address string) error {
	if ls.isSuspended.Load() {
		return errHung
	}
	err := ls.dialLink(ctx, name, address, true)
	if ls.identity == nil && errors.Is(err, errNoUpgrade) {
		return ls.dialLink(ctx, name, address, false)
	}
	return err
}

// dialLink is one attempt of connect. With TLS, ALPN overrides upgrade.
func (ls *Links) dialLink(ctx context.Context, name, address string, upgrade bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(2*link.MaxSilence, cancel) // for the peer's response
	defer timeout.Stop()
	tcp, err := ls.dial(ctx, "tcp", address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { tcp.Close() })
	var conn net.Conn = &link.Socket{Conn: tcp}
	if ls.identity != nil {
		config := ls.identity.client(name)
		config.NextProtos = linkALPN
		secured := tls.Client(conn, config)
		if err := secured.HandshakeContext(ctx); err != nil {
			return err
		}
		conn, upgrade = secured, secured.ConnectionState().NegotiatedProtocol != "h2"
	}
	req := (&http.Request{Method: http.MethodPost, URL: &url.URL{Host: address, Path: linkPath}, Header: http.Header{}}).WithContext(ctx)
	ls.setHeaders(req.Header, !ls.uncompressed)
	request, accepted := requestUpgrade, http.StatusSwitchingProtocols
	if !upgrade {
		request, accepted = ls.requestStream, http.StatusOK
	}
	res, w, err := request(conn, req)
	if !timeout.Stop() {
		return context.DeadlineExceeded
	}
	if err != nil {
		return err
	}
	defer w.Close()
	protocol, mismatch := supportedProtocols.negotiate(protocolsOf(res.Header))
	if mismatch != nil && (res.StatusCode == accepted || res.StatusCode == http.StatusHTTPVersionNotSupported) {
		ls.reportMismatch(name, mismatch)
		return mismatch
	}
	if res.StatusCode != accepted {
		return fmt.Errorf("status %d", res.StatusCode)
	}
	if got := res.Header.Get(headerRelay); got != name {
		return fmt.Errorf("the relay at this address is %q, not %q", got, name)
	}
	w.Protocol, w.Features, w.Compress = protocol, featuresOf(res.Header), acceptsDeflate(res.Header) && !ls.uncompressed
	return ls.runLink(ctx, name, w)
}

func requestUpgrade(conn net.Conn, req *http.Request) (*http.Response, link.Wire, error) {
	setUpgrade(req.Header)
	req.Header.Set("User-Agent", "") // none
	if err := req.Write(conn); err != nil {
		return nil, link.Wire{}, err
	}
	in := bufio.NewReader(io.LimitReader(conn, maxHandshakeBytes))
	res, err := http.ReadResponse(in, req)
	if err != nil {
		return nil, link.Wire{}, fmt.Errorf("%w: %w", errNoUpgrade, err)
	}
	return res, socketOf(conn).Wire(conn, in), nil
}

func setUpgrade(h http.Header) {
	h.Set("Connection", "Upgrade")
	h.Set("Upgrade", upgradeToken)
}

// requestStream opens a link over HTTP/2.
func (ls *Links) requestStream(conn net.Conn, req *http.Request) (*http.Response, link.Wire, error) {
	transport := ls.transport(req.Context(), "")
	transport.HTTP2 = http2Config() // a link has its own pings
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	transport.DialTLSContext = transport.DialContext
	body, out := io.Pipe()
	req.URL.Scheme, req.Body = ls.scheme(), body
	res, err := transport.RoundTrip(req)
	if err != nil {
		return nil, link.Wire{}, err
	}
	return res, link.Wire{
		Reader: res.Body,
		Writer: out,
		Flush:  func() error { return nil },
		Close:  func() { socketOf(conn).Close(); out.CloseWithError(io.ErrClosedPipe); res.Body.Close() },
		Reset:  func() { socketOf(conn).Reset() },
	}, nil
}

// setHeaders sets the headers of this side of a link. The dialer offers compression, and the other side accepts it.
func (ls *Links) setHeaders(h http.Header, deflate bool) {
	if deflate {
		h.Set(headerDeflate, "1")
	}
	h.Set(headerRelay, ls.name)
	h.Set(headerProcess, strconv.FormatUint(ls.process, 36))
	supportedProtocols.setHeaders(h)
}

func acceptsDeflate(h http.Header) bool { return h.Get(headerDeflate) == "1" }

// ServeHTTP accepts links from other relays, and answers their questions.
func (ls *Links) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	accept := acceptStream
	if r.ProtoMajor != 2 {
		if r.Method != http.MethodPost || r.Header.Get("Upgrade") != upgradeToken || r.ContentLength != 0 {
			connOf(r).Close() // a browser must learn nothing from a cluster without a key
			return
		}
		accept = acceptUpgrade
	}
	if ls.isSuspended.Load() {
		http.Error(w, errHung.Error(), http.StatusServiceUnavailable)
		return
	}
	if r.Method == http.MethodGet {
		ls.serveQuestion(w, r)
		return
	}
	name := r.Header.Get(headerRelay)
	switch {
	case r.URL.Path != linkPath || r.Method != http.MethodPost:
		http.NotFound(w, r)
		return
	case name == "" || name == ls.name:
		http.Error(w, headerRelay+" must be the name of another relay", http.StatusBadRequest)
		return
	}
	if id := ls.identity; id != nil && id.derived && r.TLS.PeerCertificates[0].Subject.CommonName != name {
		http.Error(w, fmt.Sprintf("the certificate is not that of relay %q", name), http.StatusForbidden)
		return
	}
	protocol, err := supportedProtocols.negotiate(protocolsOf(r.Header))
	if err != nil {
		ls.reportMismatch(name, err)
		supportedProtocols.setHeaders(w.Header())
		http.Error(w, fmt.Sprintf("%s must be %v", headerProtocol, supportedProtocols), http.StatusHTTPVersionNotSupported)
		return
	}
	ls.handlers.Add(1)
	defer ls.handlers.Done()
	compress := acceptsDeflate(r.Header) && !ls.uncompressed
	ls.setHeaders(w.Header(), compress)
	accepted, err := accept(w, r)
	if err != nil {
		return
	}
	accepted.Protocol, accepted.Features, accepted.Compress = protocol, featuresOf(r.Header), compress
	ls.runLink(r.Context(), name, accepted)
	panic(http.ErrAbortHandler) // so that the other side sees an error, not a normal end
}

func acceptUpgrade(w http.ResponseWriter, _ *http.Request) (link.Wire, error) {
	setUpgrade(w.Header())
	w.Header()["Date"] = nil // none
	w.WriteHeader(http.StatusSwitchingProtocols)
	conn, buffered, err := http.NewResponseController(w).Hijack() // sends the response
	if err != nil {
		return link.Wire{}, err
	}
	return socketOf(conn).Wire(conn, buffered.Reader), nil
}

func acceptStream(w http.ResponseWriter, r *http.Request) (link.Wire, error) {
	rc, past := http.NewResponseController(w), time.Unix(1, 0)
	return link.Wire{
		Reader: r.Body,
		Writer: w,
		Flush:  rc.Flush,
		Close:  func() { rc.SetReadDeadline(past); rc.SetWriteDeadline(past) },
		Reset:  func() { socketOf(connOf(r)).Reset() },
	}, rc.Flush()
}

// connectionKey is the key of a request's connection in its context.
type connectionKey struct{}

func connOf(r *http.Request) net.Conn { return r.Context().Value(connectionKey{}).(net.Conn) }

// socketListener accepts sockets.
type socketListener struct{ net.Listener }

func (l socketListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &link.Socket{Conn: c}, nil
}

// socketOf returns the socket under a connection that Links has dialed or accepted.
func socketOf(c net.Conn) *link.Socket {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	if g, ok := c.(*guardedConn); ok {
		c = g.Conn
	}
	return c.(*link.Socket)
}
