package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"freshet/cluster/internal/link"
)

// All questions to a relay share one HTTP/2 connection. Pings check it, and the other side closes it
// after five seconds without a question. It is not the link, so a large answer delays no event.

const (
	askTimeout     = time.Second // for each relay, plus the round trips of TCP, TLS and the request
	maxAnswerBytes = 1 << 20
)

// A statusError is the status with which a relay has failed a question.
type statusError int

func (e statusError) Error() string   { return fmt.Sprintf("status %d", int(e)) }
func (e statusError) HTTPStatus() int { return int(e) }

// askPeer requests a path of a relay's links listener.
func askPeer[T any](ctx context.Context, ls *Links, m Member, path string) (answer T, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout+3*ls.roundTrip(m.Name))
	defer cancel()
	u := url.URL{Scheme: ls.scheme(), Host: m.Link, Path: path}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return answer, err
	}
	resp, err := ls.questionsTo(m.Name).RoundTrip(req)
	if err != nil {
		return answer, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return answer, statusError(resp.StatusCode)
	}
	return answer, json.NewDecoder(io.LimitReader(resp.Body, maxAnswerBytes)).Decode(&answer)
}

// questionsTo returns the transport that keeps the connection to a relay.
func (ls *Links) questionsTo(name string) *http.Transport {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	p := ls.peers[name]
	if p == nil { // gossip has only just reported it
		return ls.transport(ls.running, name)
	}
	if p.questions == nil {
		p.questions = ls.transport(ls.running, name)
	}
	return p.questions
}

// serveQuestion answers askPeer.
func (ls *Links) serveQuestion(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), askTimeout)
	defer cancel()
	answer, err := ls.answer(ctx, r.URL.Path)
	switch {
	case err != nil && !errors.Is(err, errNoAnswer):
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case err != nil, answer == nil:
		http.NotFound(w, r)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer) // an error means that the asking relay is gone
	}
}

func (ls *Links) scheme() string {
	if ls.identity == nil {
		return "http"
	}
	return "https"
}

// transport returns a transport for requests to a relay's links listener. When ctx ends its connections
// are closed, even if something is still to be sent.
func (ls *Links) transport(ctx context.Context, name string) *http.Transport {
	t := &http.Transport{
		Protocols: new(http.Protocols),
		DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
			dialing, cancel := context.WithTimeout(ctx, handshakeTimeout)
			defer cancel()
			c, err := ls.dial(dialing, network, address)
			if err != nil {
				return nil, err
			}
			return &boundConn{c, context.AfterFunc(ctx, func() { c.Close() })}, nil
		},
		TLSHandshakeTimeout: handshakeTimeout,
		HTTP2:               http2Config(),
	}
	t.HTTP2.SendPingTimeout, t.HTTP2.PingTimeout = link.MaxSilence, 2*link.MaxSilence
	t.Protocols.SetUnencryptedHTTP2(ls.identity == nil)
	if ls.identity != nil {
		t.Protocols.SetHTTP2(true)
		t.TLSClientConfig = ls.identity.client(name)
	}
	return t
}

// A boundConn is closed when a context ends. Until it is unbound, that context keeps it in memory.
type boundConn struct {
	net.Conn
	unbind func() bool
}

func (c *boundConn) Close() error {
	c.unbind()
	return c.Conn.Close()
}
