package relay

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"freshet/relay/access"
)

// newAuthorizer returns the Authorizer for Config.Access, with the relay's limits.
func newAuthorizer(c *Config) (*access.Authorizer, error) {
	a, err := access.New(c.Access, access.Host{
		Memory: c.Limits.Logins, Questions: c.Limits.Questions, Share: c.Limits.AddressShare, Log: c.Log, Metrics: c.Metrics,
	})
	if err != nil {
		return nil, fmt.Errorf("relay: %w", err)
	}
	return a, nil
}

// mayPublish returns who publishes, or a Problem if the request may not change the topic. With access.Watch, it decides
// about the subscribers of topics instead. The Verdict is Allowed only if a token has decided.
//
// Only a bearer token is proof. An address is not: requests through a proxy or a tunnel on this machine come from a
// loopback address. A cookie is not, either: browsers add it to requests from pages of other sites.
func (r *Relay) mayPublish(req *http.Request, query url.Values, action access.Action, topic string) (access.Verdict, *Problem) {
	return r.authorize(req.Context(), r.publisherOf(req, query), access.Request{Action: action, Topic: topic})
}

// checkDev is mayPublish for Config.Dev. Everybody on this machine may publish and watch, except pages of other sites in
// a browser here. checkDev recognises such a page by its origin. If the site has pointed its own host name to this
// machine, the page has the relay's origin. Then checkDev recognises it by that host name.
func (r *Relay) checkDev(req *http.Request) *Problem {
	if !localHost(req.Host) {
		return needsToken("without a token, publish to localhost or an IP address, not to the host name %q", clip(req.Host))
	}
	if r.isFromOtherSite(req) {
		return needsToken("a page of another site needs a token")
	}
	return nil
}

// isFromOtherSite reports whether a page of another site has sent the request, whatever its method.
func (r *Relay) isFromOtherSite(req *http.Request) bool {
	checked := *req
	checked.Method = http.MethodPost // Check allows every GET
	return r.cross.Check(&checked) != nil
}

func needsToken(format string, args ...any) *Problem {
	p := newProblem(http.StatusForbidden, format, args...)
	p.Limit = "publish.tokens"
	return p
}

// problemOf returns the answer to a client that is not allowed to do what it asks for.
func problemOf(v *access.Verdict) *Problem {
	status := http.StatusServiceUnavailable
	switch v.Answer {
	case access.NotLoggedIn:
		status = http.StatusUnauthorized
	case access.Forbidden:
		status = http.StatusForbidden
	}
	p := newProblem(status, "%s", v.Detail)
	p.Limit, p.subject = v.Setting, v.Subject
	return p
}

// localHost reports whether host, as in http.Request.Host, is an IP address or localhost (RFC 6761, section 6.3).
// Nobody can point these to another machine.
func localHost(host string) bool {
	name := hostName(host)
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	return name == "localhost" || strings.HasSuffix(name, ".localhost")
}

// hostName returns a host in lower case, without port, brackets and final dot.
func hostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// Revoke ends the streams of tokens, and refuses the tokens from now on. Pass Revocations to the other relays, so that
// they Learn of it.
func (r *Relay) Revoke(revoked access.Revocation) error {
	err := r.access.Revoke(revoked)
	if err == nil {
		r.checkLogins()
	}
	return err
}

// checkLogins applies a change of access to all open streams: of viewers, publishers and mirrors.
func (r *Relay) checkLogins() {
	r.topics.CheckLogins()
	r.publications.Wake()
	r.audienceFanout.Wake()
	r.notifyMirrors()
}

// watchAccess calls checkLogins whenever a file or the key server withdraws a key or a token, until ctx ends.
func (r *Relay) watchAccess(ctx context.Context) {
	for {
		select {
		case <-r.access.Withdrawals():
			r.checkLogins()
		case <-ctx.Done():
			return
		}
	}
}

// Revocations returns all revocations that this relay knows, for others to Learn.
func (r *Relay) Revocations() []byte { return r.access.Revocations() }

// Learn adds the Revocations of another relay. lacks reports whether that relay does not have some of those here.
func (r *Relay) Learn(revocations []byte) (lacks bool) {
	learned, lacks := r.access.Learn(revocations)
	if learned {
		r.checkLogins()
	}
	return lacks
}
