package h3

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/netip"
	"time"

	"github.com/quic-go/quic-go"

	"freshet/relay/internal/admission"
)

// errRefused is answered with CONNECTION_REFUSED.
var errRefused = errors.New("h3: connection refused")

// evictedReason is what a client is told whose handshake has had to give way.
const evictedReason = "other connections are waiting"

// An arrival is a connection's place in the server's gate, until its handshake ends.
type arrival struct {
	ticket  admission.Ticket
	stats   *counters
	started chan struct{}      // closed when it is its turn
	cancel  context.CancelFunc // ends its wait, or its handshake when quic-go gets the next packet or a timeout
}

// Start implements admission.Conn, as Dismiss does.
func (a *arrival) Start() { close(a.started) }

func (a *arrival) Dismiss(why admission.Verdict) {
	switch why {
	case admission.WaitedTooLong:
		a.stats.abandoned.Add(1)
	case admission.Evicted:
		a.stats.refused[refusedHandshakes].Add(1)
	}
	a.cancel()
}

func (s *Server) gateLimits(handshakes int, share float64) admission.Limits {
	return admission.Limits{Handshakes: handshakes, AddressShare: share, QuotaBase: s.Policy.Handshakes(handshakes)}
}

// isDoubtful reports whether there are so many handshakes that clients must prove their address first
// (stateless retry, RFC 9000 8.1.2).
func (s *Server) isDoubtful() bool {
	threshold := max(1, s.gate.Limits().QuotaBase/4)
	if s.gate.Counts().All < threshold {
		return false
	}
	s.stats.retries.Add(1)
	return true
}

// arrive is called by quic-go for each new connection. After an error it is refused.
func (s *Server) arrive(ctx context.Context, info *quic.ClientInfo) (context.Context, error) {
	claimed := s.places.client(info.RemoteAddr)
	var proved netip.Addr
	if info.AddrVerified {
		proved = claimed
	}
	c := &conn{server: s, entered: make(chan struct{})}
	if why, ok := s.places.add(c, proved); !ok {
		return nil, s.refuse(why)
	}
	// A browser turns to TCP only if the handshake fails, so the cap cannot wait for the proof.
	release, ok := s.Policy.Take(claimed)
	if !ok {
		s.places.end(c)
		return nil, s.refuse(refusedCap)
	}
	untilDismissed, cancel := context.WithCancel(ctx)
	a := &c.arrival
	*a = arrival{ticket: admission.Ticket{Conn: a}, stats: &s.stats, started: make(chan struct{}), cancel: cancel}
	end := func() {
		cancel()
		s.gate.Leave(&a.ticket)
		release()
		s.places.end(c)
	}
	if !s.gate.TryArrive(&a.ticket, proved) {
		end()
		return nil, s.refuse(refusedHandshakes)
	}
	context.AfterFunc(ctx, end)
	return context.WithValue(untilDismissed, connKey{}, c), nil
}

func (s *Server) refuse(why refusal) error {
	s.stats.refused[why].Add(1)
	return errRefused
}

// gated returns a copy of base whose handshakes wait for their turn, between the ClientHello and the key exchange.
func (s *Server) gated(base *tls.Config) *tls.Config {
	gated := base.Clone()
	gated.GetConfigForClient = func(hello *tls.ClientHelloInfo) (own *tls.Config, err error) {
		ctx := hello.Context()
		a := &ctx.Value(connKey{}).(*conn).arrival
		s.gate.Hello(&a.ticket)
		select {
		case <-a.started:
		case <-ctx.Done():
			return nil, errors.New(evictedReason)
		}
		if base.GetConfigForClient != nil {
			if own, err = base.GetConfigForClient(hello); err != nil {
				return nil, err
			}
		}
		return s.timed(cmp.Or(own, base)), nil
	}
	return gated
}

// timed returns a copy of config that tells the gate how long one key exchange takes from now.
// crypto/tls calls VerifyConnection right after it, unless it has asked for a client's certificate.
func (s *Server) timed(config *tls.Config) *tls.Config {
	began, verify := time.Now(), config.VerifyConnection
	config = config.Clone()
	config.VerifyConnection = func(state tls.ConnectionState) error {
		s.gate.Computed(time.Since(began))
		if verify == nil {
			return nil
		}
		return verify(state)
	}
	return config
}
