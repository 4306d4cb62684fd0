package netloop

import (
	"crypto/tls"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/net/http2/hpack"
)

// newRequest returns the http.Request of fields, which h2 has validated, or the status that refuses them.
func (c *conn) newRequest(fields []hpack.HeaderField, end bool) (r http.Request, status int) {
	peer := c.peer()
	r = http.Request{
		Proto: "HTTP/2.0", ProtoMajor: 2,
		Header:     make(http.Header, len(fields)),
		Body:       http.NoBody,
		RemoteAddr: peer.remote,
		TLS:        peer.tls,
	}
	// Nearly all fields come once. One array has their values.
	values := make([]string, len(fields))
	var path string
	for i, f := range fields {
		switch f.Name {
		case ":method":
			r.Method = f.Value
			continue
		case ":authority":
			r.Host = f.Value
			continue
		case ":path":
			path = f.Value
			continue
		case ":scheme":
			continue
		case "host":
			if r.Host == "" {
				r.Host = f.Value
			}
			continue
		}
		name := canonicalName(f.Name)
		if old := r.Header[name]; old == nil {
			values[i] = f.Value
			r.Header[name] = values[i : i+1 : i+1]
		} else if name == "Cookie" {
			old[0] += "; " + f.Value // RFC 9113 8.2.3
		} else {
			r.Header[name] = append(old, f.Value)
		}
	}
	if path == "" {
		return r, http.StatusNotImplemented // CONNECT
	}
	if !end {
		r.ContentLength = -1
		if v := r.Header.Get("Content-Length"); v != "" {
			r.ContentLength, _ = strconv.ParseInt(v, 10, 64)
		}
	}
	r.RequestURI = path
	if path == "*" {
		r.URL = &url.URL{Path: "*"}
	} else {
		if !strings.HasPrefix(path, "/") {
			return r, http.StatusBadRequest
		}
		u, err := url.ParseRequestURI(path)
		if err != nil {
			return r, http.StatusBadRequest
		}
		r.URL = u
	}
	return r, 0
}

// peerInfo is what all requests of a connection share.
type peerInfo struct {
	conn   *conn
	remote string
	tls    *tls.ConnectionState
}

// peer caches its result in the loop, not in the connection, which is mostly idle.
func (c *conn) peer() *peerInfo {
	p := c.peerSlot()
	if p.conn != c {
		*p = newPeerInfo(c)
	}
	return p
}

func newPeerInfo(c *conn) peerInfo {
	p := peerInfo{conn: c, remote: c.remote.String()}
	if c.secure != nil {
		state := c.secure.ConnectionState()
		p.tls = &state
	}
	return p
}

func (c *conn) peerSlot() *peerInfo { return &c.loop.peers[c.number%uint32(len(c.loop.peers))] }
