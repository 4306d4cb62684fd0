package h3

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"freshet/relay/clients"
	"freshet/relay/internal/admission"
	"freshet/relay/internal/fanout"
	"freshet/relay/internal/gate"
	"freshet/relay/internal/quicpolicy"
	"freshet/relay/push"
)

// A Server serves HTTP/3. Its fields must not change once a method was called.
type Server struct {
	// Packets is the UDP socket. Run receives from it, and closes it.
	Packets net.PacketConn
	push.Options
	// TLS has the certificates; the server sets NextProtos on a copy. It must be set.
	TLS *tls.Config
	// Secret makes what outlives the process: stateless resets (RFC 9000 10.3), from which clients of a process that died learn of it, and
	// address tokens (8.1.3). It has at least 32 bytes, the same for all processes that serve one address. none = random, so that a
	// client of a dead process waits for its idle timeout.
	Secret []byte
	// Policy is what a relay derives for QUIC from its memory and its pulses. nil = no further limits.
	Policy *quicpolicy.Policy

	// Departures is how many streams a connection may end before they have lasted for 10 seconds; each second gives it a tenth of them
	// back. Beyond, the connection is closed, as after a rapid reset of HTTP/2. 0 = Streams.
	Departures int
	// UnsentBytes is how much of a subscriber's stream may wait inside quic-go to be packed; 0 = 16 KiB.
	UnsentBytes int

	Idle      time.Duration // a connection without a request, or without any packet, for this long is closed; 0 = 30 s
	Handshake time.Duration // a handshake may be silent for this long, and take twice as long; 0 = 5 s

	once       sync.Once
	start      time.Time
	loops      []*loop
	schedulers []*fanout.Scheduler[*stream] // of the loops
	http3      *http3.Server
	places     places
	gate       *gate.Gate
	stats      counters
	requests   *clients.Queue // in their handlers

	writers sync.WaitGroup // goroutines of detached streams
	serving sync.WaitGroup // goroutines of connections

	leaving      sync.Once
	shutdown     sync.WaitGroup     // of http3, begun by Leave
	stopShutdown context.CancelFunc // ends its waiting
}

// setup sets the defaults, and makes the loops.
func (s *Server) setup() {
	s.once.Do(func() {
		s.SetDefaults()
		s.Departures = cmp.Or(s.Departures, s.Streams)
		s.UnsentBytes = cmp.Or(s.UnsentBytes, 16<<10)
		s.Policy = cmp.Or(s.Policy, new(quicpolicy.Policy))
		s.Idle = cmp.Or(s.Idle, 30*time.Second)
		s.Handshake = cmp.Or(s.Handshake, 5*time.Second)

		s.start = time.Now()
		s.places.init(s)
		s.gate = gate.New(
			// A client gives up a handshake that is silent for about as long as we do, and does not say so.
			admission.Config{Silence: 2 * s.Handshake, Wait: s.Handshake * 4 / 5, Known: s.Reserve.Addresses()},
			s.gateLimits(s.Handshakes, s.AddressShare),
		)
		s.requests = clients.NewQueue(s.Requests, s.WaitingBytes, s.AddressShare) // a handler may wait for its client as long as Stall
		for i := range s.Loops {
			s.loops = append(s.loops, newLoop(s, i))
			s.schedulers = append(s.schedulers, &s.loops[i].fanouts)
		}
		s.http3 = &http3.Server{
			Handler:           http.HandlerFunc(s.serveHTTP),
			MaxHeaderBytes:    s.HeaderBytes,
			ReadHeaderTimeout: min(headerTimeout, s.Stall),
			ConnContext:       enterHTTP,
			Logger:            slog.New(slog.DiscardHandler), // it would log each request
		}
	})
}

// listen has quic-go receive packets.
func (s *Server) listen() (*quic.Transport, *quic.EarlyListener, error) {
	s.adviseBuffers(s.Packets)
	t := s.newTransport(concurrent(s.Packets))
	if err := s.deriveKeys(t); err != nil {
		return nil, nil, err
	}
	l, err := t.ListenEarly(s.gated(http3.ConfigureTLSConfig(s.TLS)), s.quicConfig())
	if err != nil {
		return nil, nil, fmt.Errorf("listen for QUIC on %s: %w", s.Packets.LocalAddr(), err)
	}
	return t, l, nil
}

func (s *Server) newTransport(packets net.PacketConn) *quic.Transport {
	return &quic.Transport{
		Conn:                  packets,
		ConnectionIDGenerator: newConnectionIDs(),
		VerifySourceAddress:   func(net.Addr) bool { return s.isDoubtful() },
		ConnContext:           s.arrive,
	}
}

// uniStreams is how many unidirectional streams a client may open: one for control, two for QPACK (RFC 9114 6.2), and some of reserved
// types, which clients use to test servers (7.2.8).
const uniStreams = 8

// strangerStreams is how many requests a client that is no proxy may have open on a connection. http3 keeps a goroutine for each that has only
// begun, 7 KiB, until headerTimeout. RFC 9114 6.1 asks for a hundred at least.
const strangerStreams = 128

// headerTimeout is how long a request's header may take, as over TCP.
const headerTimeout = 10 * time.Second

// firstPacketBytes is the size of packets until larger ones were seen to arrive: the least that every
// path must carry (RFC 9000, section 14). quic-go's default does not fit a tunnel with an MTU of 1,280.
const firstPacketBytes = 1200

// quicConfig returns the settings for connections: of proxies, which bring the requests of many clients, and of others.
func (s *Server) quicConfig() *quic.Config {
	stream, conn := uint64(s.BodyBytes), uint64(4*s.BodyBytes)
	proxied := &quic.Config{
		HandshakeIdleTimeout: s.Handshake,
		MaxIdleTimeout:       s.Idle,
		// For clients that ask for an idle timeout shorter than the heartbeat: quic-go sends a keep-alive after half of it. Unused
		// connections are closed by sweep.
		KeepAlivePeriod:                s.Idle / 2,
		InitialStreamReceiveWindow:     min(stream, 32<<10),
		MaxStreamReceiveWindow:         stream,
		InitialConnectionReceiveWindow: min(conn, 64<<10),
		MaxConnectionReceiveWindow:     conn,
		MaxIncomingStreams:             int64(s.Streams),
		MaxIncomingUniStreams:          uniStreams,
		Allow0RTT:                      true,
		InitialPacketSize:              firstPacketBytes,
	}
	c := proxied.Clone()
	c.MaxIncomingStreams = min(c.MaxIncomingStreams, strangerStreams)
	c.MaxIdleTimeout = s.Policy.IdleTimeout(s.Idle)
	c.KeepAlivePeriod = c.MaxIdleTimeout / 2
	c.GetConfigForClient = func(info *quic.ClientInfo) (*quic.Config, error) {
		if s.Proxies.Has(clients.AddrOf(info.RemoteAddr)) {
			return proxied, nil
		}
		return c, nil
	}
	return c
}

// SetAddressShare implements push.Engine.
func (s *Server) SetAddressShare(share float64) {
	s.setup()
	s.requests.SetShare(share)
	s.SetHandshakes(s.gate.Limits().Handshakes, share)
}

// SetHandshakes changes Options.Handshakes, and the share of them that one client may have.
func (s *Server) SetHandshakes(most int, share float64) {
	s.setup()
	s.gate.SetLimits(s.gateLimits(most, share))
}

// Leave refuses new connections (CONNECTION_REFUSED), and sends GOAWAY on the others (RFC 9114 5.2), so that clients open nothing new.
// Streams go on, and each connection is closed after its last one.
func (s *Server) Leave() {
	s.setup()
	s.leaving.Do(func() {
		s.places.refuseNew()
		s.gate.Drain()
		s.places.endHandshakes()
		// Only http3.Server.Shutdown sends GOAWAY. It waits until the clients close their connections, which some never do. So it waits in
		// a goroutine, and this package closes them.
		over, cancel := context.WithCancel(context.Background())
		s.stopShutdown = cancel
		s.shutdown.Go(func() { _ = s.http3.Shutdown(over) })
		s.places.beginDrain()
	})
}

// Run serves until ctx ends. Then it calls Leave, and gives streams the time of Drain to end. It closes the socket last, so that clients
// get answers until then, and returns when everything that it started has ended.
func (s *Server) Run(ctx context.Context) error {
	s.setup()
	defer s.Packets.Close()
	transport, listener, err := s.listen()
	if err != nil {
		s.drain()
		return err
	}
	var loops sync.WaitGroup
	for _, l := range s.loops {
		loops.Go(l.work)
	}
	accepting, stopAccepting := context.WithCancel(context.Background())
	defer stopAccepting()
	failed := make(chan error, mostAcceptors)
	var acceptors sync.WaitGroup
	acceptors.Go(func() { s.gate.Run(accepting) })
	for range min(mostAcceptors, s.Policy.Handshakes(s.Handshakes)) {
		acceptors.Go(func() { failed <- s.accept(accepting, listener) })
	}
	sweeping, stopSweep := context.WithCancel(context.Background())
	defer stopSweep()
	var sweep sync.WaitGroup
	sweep.Go(func() { s.sweep(sweeping) })

	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	s.drain()
	stopSweep()
	sweep.Wait()
	s.writers.Wait()
	for _, l := range s.loops {
		l.push(stopLoop{})
	}
	loops.Wait()
	stopAccepting()
	acceptors.Wait()
	s.gate.Close()
	listener.Close()
	transport.Close()
	return err
}

// mostAcceptors is how many goroutines accept connections, at most. quic-go refuses connections while 32 wait to be accepted, which soon
// happens on a busy machine. A connection does not count as waiting if a goroutine does. So Run starts one for each of Options.Handshakes,
// up to this bound on their memory.
const mostAcceptors = 4096

// accept opens connections until ctx ends, or the listener fails.
func (s *Server) accept(ctx context.Context, l *quic.EarlyListener) error {
	for {
		q, err := l.Accept(ctx)
		switch {
		case err == nil:
			s.open(q) // also while draining, or it would stay in quic-go's queue
		case ctx.Err() != nil:
			return nil
		default:
			return fmt.Errorf("accept QUIC connections on %s: %w", l.Addr(), err)
		}
	}
}

// drain waits until everything has ended by itself, or ends it when the time is over.
func (s *Server) drain() {
	s.Leave()
	timeUp := time.NewTimer(s.Drain)
	defer timeUp.Stop()
	select {
	case <-s.places.empty():
	case <-timeUp.C:
		for _, l := range s.loops {
			l.push(endStreams{})
		}
		s.places.closeAll()
	}
	s.serving.Wait()
	s.stopShutdown()
	s.shutdown.Wait()
}
