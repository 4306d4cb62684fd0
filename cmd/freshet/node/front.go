package node

import (
	"cmp"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"

	"freshet/cmd/freshet/config"
)

// A Front is the sockets of a server that is not a relay, such as the demo's load balancer. The caller closes them.
type Front struct {
	Listeners []net.Listener // the plain one, and the public one with TLS
	HTTP3     net.PacketConn // nil = off
	TLS       *tls.Config    // nil without a public listener

	PlainURL, PublicURL string // "" = that listener is off
}

// OpenFront opens the public and the plain listener of c, and the socket for HTTP/3.
func OpenFront(c *config.Config, log *slog.Logger) (*Front, error) {
	if len(c.TLS.ACME.Domains) > 0 {
		return nil, errors.New("tls.acme is for relays and mirrors, not for the demo's load balancer; use tls.cert and tls.key")
	}
	cert, err := openCertificates(c.TLS, log)
	if err != nil {
		return nil, err
	}
	l, err := openListeners(config.Listen{Public: c.Listen.Public, Plain: c.Listen.Plain, HTTP3: c.Listen.HTTP3}, nil)
	if err != nil {
		return nil, err
	}
	f := &Front{HTTP3: l.http3, PlainURL: listenerURL("http", l.plain), PublicURL: listenerURL("https", l.public)}
	if l.plain != nil {
		f.Listeners = append(f.Listeners, l.plain)
	}
	if l.public != nil {
		f.TLS = cert.config()
		f.TLS.NextProtos = []string{"h2", "http/1.1"}
		f.Listeners = append(f.Listeners, tls.NewListener(l.public, f.TLS))
	}
	return f, nil
}

// Listen is OpenFront without HTTP/3. It returns the listeners and the URL for people.
//
// Deprecated: Use OpenFront.
func Listen(c *config.Config, log *slog.Logger) (open []net.Listener, url string, err error) {
	tcpOnly := *c
	tcpOnly.Listen.HTTP3 = config.HTTP3Off
	f, err := OpenFront(&tcpOnly, log)
	if err != nil {
		return nil, "", err
	}
	return f.Listeners, cmp.Or(f.PublicURL, f.PlainURL), nil
}
