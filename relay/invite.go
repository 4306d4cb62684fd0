package relay

import (
	"net"
	"net/http"
	"strconv"
	"time"

	"freshet/relay/clients"
)

// inviteFor is how long clients remember that there is HTTP/3. It is short, since clients try in vain where UDP is
// blocked.
const inviteFor = 10 * time.Minute

// invite adds Alt-Svc (RFC 7838, section 3) to the answers of next, which tells clients that there is HTTP/3. Unless
// Config.InviteAll is set, only clients that gain by it are told, since a stream over HTTP/3 costs several times as
// much as one over HTTP/2.
func (r *Relay) invite(next http.Handler) http.Handler {
	if r.config.HTTP3 == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.TLS != nil && req.ProtoMajor < 3 && (r.config.InviteAll || r.gainsByHTTP3(req)) { // browsers ignore it without TLS
			w.Header().Set("Alt-Svc", `h3=":`+r.http3Port(req.Host)+`"; ma=`+strconv.Itoa(int(inviteFor/time.Second)))
			r.metrics.invited.Inc()
		}
		next.ServeHTTP(w, req)
	})
}

// gainsByHTTP3 reports whether the client's stream broke, and the relay can afford one over HTTP/3.
func (r *Relay) gainsByHTTP3(req *http.Request) bool {
	if lastEventID(req.Header, req.URL.RawQuery) == "" || r.headroom.isShort(time.Now()) {
		return false
	}
	return r.quic.HasRoomFor(clients.ParseAddr(req.RemoteAddr))
}

// http3Port returns the UDP port for a client that has used this https host. The port there can differ from the
// listener's.
func (r *Relay) http3Port(host string) string {
	if r.config.HTTP3Port != 0 {
		return strconv.Itoa(r.config.HTTP3Port)
	}
	_, port, _ := net.SplitHostPort(host)
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "443"
	}
	return port
}
