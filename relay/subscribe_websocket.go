package relay

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"freshet/relay/access"
	"freshet/relay/internal/websocket"
	"freshet/relay/push"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

// socketMessageBytes is the size of a message that any WebSocket client may send.
const socketMessageBytes = 64 << 10

func (r *Relay) newSocketConfig(deflater *ringbuf.Deflater) *websocket.Config {
	open := promauto.With(r.config.Metrics).NewGauge(prometheus.GaugeOpts{
		Name: "freshet_relay_websockets", Help: "Open streams over WebSocket.",
	})
	// Apart from limit_hits_total: these say nothing about the relay's capacity.
	hits := promauto.With(r.config.Metrics).NewCounterVec(prometheus.CounterOpts{
		Name: "freshet_relay_websocket_limit_hits_total", Help: "WebSockets closed for too many or too large messages.",
	}, []string{"limit"})
	hits.WithLabelValues(websocket.LimitRate)
	hits.WithLabelValues(websocket.LimitSize)
	return &websocket.Config{
		Rate:         r.config.Limits.WebSocketMessages,
		MessageBytes: socketMessageBytes,
		PublishBytes: socketMessageBytes + 2*int64(r.config.Limits.EventBytes), // JSON escapes take room
		Stall:        r.config.Stall,
		UntilDrain:   r.untilDrain,
		Go:           r.background.Go,
		Exceeded:     func(name string) { hits.WithLabelValues(name).Inc() },
		Counted:      func(delta int) { open.Add(float64(delta)) },
		Deflate:      deflater.DeflateAfter,
	}
}

// An upgrade is a subscriber's request for a WebSocket.
type upgrade struct {
	handshake websocket.Handshake
	session   *websocket.Session
	client    *socketClient
	browser   bool             // it cannot see the status of a failed handshake
	offer     *websocket.Offer // of compression; nil = none, or Compress.WebSocket is off
}

// checkUpgrade validates the handshake and its origin, if the request asks for a WebSocket. It leaves
// in a.request only the credentials that count.
func (a *arrival) checkUpgrade() *Problem {
	if !websocket.Requested(a.request) {
		return nil
	}
	r, req := a.relay, a.request.Clone(a.request.Context())
	handshake, err := websocket.ParseHandshake(req)
	if err == websocket.ErrVersion {
		a.w.Header().Set("Sec-Websocket-Version", websocket.Version)
		if req.ProtoMajor == 1 { // later versions forbid the header
			a.w.Header().Set("Upgrade", "websocket")
		}
		return newProblem(http.StatusUpgradeRequired, "%v", err)
	} else if err != nil {
		return badField("Upgrade", "%v", err)
	}

	// A browser adds cookies and HTTP authentication for any page, and lets it read the messages.
	browser := req.Header.Get("Origin") != ""
	if isSocketOrigin(req.Header.Get("Origin"), req) {
		req.Header.Del("Origin")
	}
	origin, sharing := req.Header.Get("Origin"), r.policy.Load().sharing
	trusted := origin == "" || isOwnOrigin(origin, req) || sharing.names(origin)
	if !trusted && !sharing.everyone {
		p := newProblem(http.StatusForbidden, "pages of %q may not open a WebSocket here", clip(origin))
		p.Field, p.Limit = "Origin", "cors.origins"
		return p
	}
	// The page's SSE stream has its cookies, and it would rather return to that than read without them.
	losesCookies := !trusted && sharing.readsCookies && req.URL.Query().Get("same_origin") == "true"
	if losesCookies {
		p := newProblem(http.StatusForbidden, "cookies of %q would not count, because Host is %q: the proxy must forward Host", clip(origin), clip(req.Host))
		p.Field = "Host"
		return p
	}
	if scheme, _, _ := strings.Cut(req.Header.Get("Authorization"), " "); handshake.Token != "" {
		req.Header.Set("Authorization", "Bearer "+handshake.Token)
	} else if !trusted && !strings.EqualFold(scheme, "Bearer") {
		req.Header.Del("Authorization")
	}
	req.Header.Del("Cookie")
	client := &socketClient{relay: r, who: r.publisherOf(req, nil)}
	if trusted {
		req.Header["Cookie"] = a.request.Header["Cookie"]
	}

	req.Header.Del("Accept") // a refusal must not be the one for an EventSource
	a.request = req
	a.upgrade = &upgrade{handshake: handshake, session: websocket.NewSession(r.sockets), client: client, browser: browser}
	if r.policy.Load().compressesSockets {
		a.upgrade.offer = websocket.ParseOffer(req.Header)
	}
	query := req.URL.Query()
	if query.Get("heartbeat") == "true" {
		a.upgrade.session.ShowHeartbeats()
	}
	if query.Get("move") == "true" { // released scripts send pulse=true, and a retry would change their waits
		a.upgrade.session.ShowRetry()
	}
	return nil
}

// isOwnOrigin reports whether a page came from the host that it sends req to. A plain request may have
// been TLS up to a proxy, but a page without TLS is never the origin of a request with it.
func isOwnOrigin(origin string, req *http.Request) bool {
	scheme := strings.ToLower(req.Header.Get("X-Forwarded-Proto")) // Traefik sends wss
	secure := req.TLS != nil || strings.HasPrefix(scheme, "https") || strings.HasPrefix(scheme, "wss")
	return origin == normalizeOrigin("https://"+req.Host) || !secure && origin == normalizeOrigin("http://"+req.Host)
}

// isSocketOrigin reports whether origin is the socket's own URL, as native clients such as Starscream
// send it, with or without the port. No page has such an origin.
func isSocketOrigin(origin string, req *http.Request) bool {
	u, err := url.Parse(origin)
	return err == nil && (u.Scheme == "ws" || u.Scheme == "wss") && strings.EqualFold(u.Hostname(), (&url.URL{Host: req.Host}).Hostname())
}

// socketEncoder decides whether a finished subscription's WebSocket is compressed, and returns its encoder.
func (a *arrival) socketEncoder() topic.Encoder {
	u := a.upgrade
	if u.offer == nil || a.subscription.IsUncompressed() { // else the client would compress what it publishes there
		return u.session.Encoder()
	}
	// One topic may have secrets, and another a stranger's text.
	return u.session.Compress(*u.offer, a.w.Header(), a.isPersonal())
}

// accept sets the headers of the response, and returns the body that sends stream.
func (u *upgrade) accept(h http.Header, stream websocket.Stream) push.Body {
	u.handshake.Accept(h)
	u.client.stream, _ = stream.(*topic.Stream)
	u.session.Serve(stream, u.client)
	return u.session
}

// refuseBrowser tells a browser of a refusal by a close code. It returns false for any other client.
func (a *arrival) refuseBrowser(p *Problem) bool {
	u := a.upgrade
	if u == nil || !u.browser {
		return false
	}
	if p.Status == http.StatusUnauthorized {
		p.after = retryForLogin()
	}
	u.handshake.Accept(a.w.Header())
	u.session.Refuse(websocket.Refusal(p.Status, strings.TrimPrefix(cmp.Or(p.Topic, p.Limit)+": "+p.Detail, ": "), p.after))
	a.take(u.session)
	return true
}

// A socketClient is the websocket.Handler of one connection.
type socketClient struct {
	relay  *Relay
	who    publisher
	stream *topic.Stream // nil = of audienceTopic
}

// A socketProblem marshals as the body of an HTTP response would.
type socketProblem struct{ *Problem }

func (p socketProblem) MarshalJSON() ([]byte, error) { return p.line(), nil }

func (c *socketClient) KeysDelay() time.Duration {
	if c.stream == nil {
		return 0
	}
	return c.stream.Delay()
}

func (c *socketClient) SetKeys(keys []string) error {
	if c.stream == nil {
		return badField("keys", "%s has no keys", audienceTopic)
	}
	set, problem := checkKeys("keys", ringbuf.ParseKeyArray, keys)
	if problem != nil {
		return problem
	}
	if keys == nil {
		set = nil
	}
	if err := c.stream.SetKeys(set); err != nil {
		return c.relay.tooManyFilters(err)
	}
	return nil
}

func (c *socketClient) MayPublish() bool {
	v, _ := c.relay.access.Decide(access.Request{
		Action: access.Publish, Batch: true, Credentials: c.who.credentials, Client: c.who.client,
	})
	return v.Answer == access.Allowed || c.relay.config.Dev && c.who.notLocal == nil
}

func (c *socketClient) Publish(item []byte) (any, error) {
	receipt, problem := c.relay.publishItem(c.relay.untilStop, c.who, item)
	if problem != nil {
		if problem.partial != nil && !fitsReply(problem.partial) {
			problem.partial = nil
		}
		return nil, socketProblem{problem}
	}
	if !fitsReply(receipt.Results) {
		receipt.Results = nil
	}
	return receipt, nil
}

// fitsReply reports whether a reply may list these outcomes. It stays in memory until the client
// reads it, after the batch has released its reservation.
func fitsReply(outcomes any) bool {
	text, _ := json.Marshal(outcomes) // strings and numbers
	return len(text) <= socketMessageBytes
}
