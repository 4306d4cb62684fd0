package relay

import (
	"net/http"
	"net/netip"
	"sync"

	"freshet/relay/access"
	"freshet/relay/clients"
	"freshet/relay/internal/clientnet"
	"freshet/relay/internal/reserve"
	"freshet/relay/internal/websocket"
)

// roleOf judges a request that has found the relay full. It asks no key server and no application.
// A mirror needs a valid JWT, or the address of a connected mirror that has one; otherwise it is refused
// like a viewer. A publish with a wrong token gets its usual response, and its connection is closed.
func (r *Relay) roleOf(req *http.Request) reserve.Role {
	if !isEventsPath(req.URL.Path) {
		if r.isHealthCheck(req) {
			return reserve.Visitor
		}
		return reserve.Viewer
	}
	req = withSocketToken(req)
	query := req.URL.Query()
	who := r.publisherOf(req, query)
	hasToken := req.Header.Get("Authorization") != ""
	publishes := req.Method == http.MethodPost || req.Method == http.MethodDelete
	switch {
	case publishes && r.config.Dev && who.notLocal == nil:
		return reserve.Publisher
	case isFromMirror(query) && r.mirrors.verified.has(clientOf(r.config.Proxies.Client(req.RemoteAddr, req.Header))):
		return reserve.Mirror
	case !hasToken:
		return reserve.Viewer
	case isFromMirror(query) && r.access.Identify(who.credentials).Grant != nil:
		return reserve.Mirror
	case r.mayPublishAnywhere(who):
		return reserve.Publisher
	case publishes:
		return reserve.Visitor // it learns what is wrong with its token
	}
	return reserve.Viewer
}

// withSocketToken returns req with the token of its WebSocket subprotocol in Authorization, if it has one.
func withSocketToken(req *http.Request) *http.Request {
	if !websocket.Requested(req) {
		return req
	}
	handshake, err := websocket.ParseHandshake(req)
	if err != nil || handshake.Token == "" {
		return req
	}
	req = req.Clone(req.Context())
	req.Header.Set("Authorization", "Bearer "+handshake.Token)
	return req
}

func (r *Relay) mayPublishAnywhere(who publisher) bool {
	verdict, _ := r.access.Decide(access.Request{Action: access.Watch, Credentials: who.credentials, Client: who.client})
	return verdict.Answer == access.Allowed
}

func (r *Relay) isHealthCheck(req *http.Request) bool {
	return r.config.PublicHealth && (req.URL.Path == "/healthz" || req.URL.Path == "/readyz")
}

// clientOf returns the client at an http.Request.RemoteAddr.
func clientOf(remote string) netip.Prefix { return clientnet.Of(clients.ParseAddr(remote)) }

// verifiedMirrors are the clients that have a control stream with a valid JWT. A mirror pulls public
// topics without its token, and on several connections, so only its address shows whose those are.
type verifiedMirrors struct {
	mu      sync.Mutex
	streams map[netip.Prefix]int
}

// add counts a control stream until remove is called.
func (m *verifiedMirrors) add(client netip.Prefix) (remove func()) {
	m.count(client, 1)
	return func() { m.count(client, -1) }
}

func (m *verifiedMirrors) count(client netip.Prefix, change int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.streams == nil {
		m.streams = make(map[netip.Prefix]int)
	}
	m.streams[client] += change
	if m.streams[client] == 0 {
		delete(m.streams, client)
	}
}

func (m *verifiedMirrors) has(client netip.Prefix) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return client.IsValid() && m.streams[client] > 0
}
