package h3

import (
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"

	"freshet/relay/clients"
	"freshet/relay/internal/quicpolicy"
	"freshet/relay/push"
)

func defaultPolicy() *quicpolicy.Policy { return quicpolicy.New(3*time.Second, nil) }

// The refusal comes before the handshake, also for an address's share, or a browser would not try TCP.
func TestCapRefusesWithoutALimitHit(t *testing.T) {
	for connections, share := range map[int]float64{1: 1, 10: 0.1} {
		policy := defaultPolicy()
		policy.SetCap(connections, share)
		p := serve(t, nil, func(s *Server) { s.Policy = policy })
		first := p.dial(nil, nil)
		first.Subscribe()
		_, err := p.tryDial(nil, nil)
		if refusal, ok := errors.AsType[*quic.TransportError](err); !ok || refusal.ErrorCode != quic.ConnectionRefused {
			t.Errorf("dial: %v, want CONNECTION_REFUSED", err)
		}
		if capped := p.stats.refused[refusedCap].Load(); capped == 0 || p.Refused() != (push.Refused{}) {
			t.Errorf("%d were capped, and %+v refused", capped, p.Refused())
		}
		first.Close()
		within(t, "there is room again", func() bool { return p.Stats().Connections == 0 })
		p.dial(nil, nil).Subscribe()
	}
}

func TestRetryThresholdDoesNotFollowMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nw := newNetwork()
		nw.Rough(0, time.Millisecond, 0)
		policy := defaultPolicy()
		policy.SetHandshakes(40)
		p := serve(t, nw.endpoint(t, 1), func(s *Server) { s.Handshakes, s.Policy = 4000, policy })
		flood(t, nw, p, 20)
		time.Sleep(10 * time.Millisecond)
		if n := p.Stats().Handshakes; n != 10 {
			t.Errorf("%d handshakes without a proof of their address, want 10", n)
		}
		time.Sleep(11 * time.Second)
		p.Stop()
	})
}

// A quiet stream stays open, and its client soon learns when the server has vanished.
func TestIdleTimeoutOfAPolicy(t *testing.T) {
	for want, proxies := range map[time.Duration]clients.Proxies{8 * time.Second: nil, 30 * time.Second: {netip.MustParsePrefix("10.0.0.2/32")}} {
		synctest.Test(t, func(t *testing.T) {
			nw := newNetwork()
			nw.Rough(0, time.Millisecond, 0)
			p := serve(t, nw.endpoint(t, 1), func(s *Server) { s.Policy, s.Proxies, s.Heartbeat = defaultPolicy(), proxies, -1 })
			socket := nw.endpoint(t, 2)
			c := p.dial(socket, &quic.Config{})
			time.Sleep(25 * time.Second) // unused
			stream := c.Subscribe()
			time.Sleep(5 * time.Minute)
			p.topic.Send("goal")
			stream.WantEvent("goal")

			nw.Cut(socket.LocalAddr(), true)
			began := time.Now()
			<-c.conn.Context().Done()
			if got := time.Since(began).Round(time.Second); got != want {
				t.Errorf("the client gave up after %v, want %v", got, want)
			}
			time.Sleep(time.Minute)
			p.Stop()
		})
	}
}
