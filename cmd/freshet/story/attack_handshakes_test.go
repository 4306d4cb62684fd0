package story

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
)

// Connections that say nothing, from many addresses, as many as can be opened.
func TestAttackSilentConnections(t *testing.T) {
	attackSilently(t, startAttacked(t, "limits.handshakes=64", "limits.connections=400"))
}

func TestAttackSilentConnectionsAtDefaultLimits(t *testing.T) { attackSilently(t, startAttacked(t)) }

func attackSilently(t *testing.T, relay *attacked) {
	stranger := strangers(t)
	withstand(t, 16<<20, func(ctx context.Context) {
		var open []net.Conn
		for i := 0; ctx.Err() == nil; i++ {
			conn, err := dialFrom(stranger(i%5))(ctx, "tcp", relay.public)
			if err == nil {
				open = append(open, conn)
			}
			if !waitOr(ctx, time.Millisecond) {
				break
			}
		}
		for _, conn := range open {
			_ = conn.Close()
		}
	}, relay)
}

// QUIC handshakes that are begun and never ended, from one address, many more than there may be.
func TestAttackHalfOpenQUIC(t *testing.T) { attackHalfOpen(t, "limits.handshakes=64") }

func TestAttackHalfOpenQUICAtDefaultLimits(t *testing.T) { attackHalfOpen(t) }

func attackHalfOpen(t *testing.T, settings ...string) {
	t.Setenv("QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING", "true") // of a deafSocket it cannot know
	relay := startAttacked(t, settings...)
	stranger := strangers(t)
	withstand(t, 32<<20, func(ctx context.Context) {
		to, err := net.ResolveUDPAddr("udp", relay.public)
		if err != nil {
			t.Error(err)
			return
		}
		socket, err := net.ListenPacket("udp", stranger(0)+":0")
		if err != nil {
			t.Error(err)
			return
		}
		defer socket.Close()
		tr := &quic.Transport{Conn: deafSocket{socket}}
		defer tr.Close()
		var all sync.WaitGroup
		for range 200 {
			all.Go(func() {
				for ctx.Err() == nil {
					_, _ = tr.Dial(ctx, to, http3.ConfigureTLSConfig(anyCertificate()), &quic.Config{})
				}
			})
		}
		all.Wait()
	}, relay)
}
