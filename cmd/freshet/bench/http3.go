//go:build linux

package bench

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
)

// openSockets opens the UDP sockets that all HTTP/3 connections share, one a processor.
func (r *run) openSockets() error {
	for range r.tallies {
		socket, err := net.ListenUDP("udp", nil)
		if err != nil {
			return err
		}
		r.sockets = append(r.sockets, &quic.Transport{Conn: socket})
	}
	return nil
}

// firstPacketBytes fits a tunnel with an MTU of 1,280, which quic-go's default does not.
const firstPacketBytes = 1200

// readHTTP3 subscribes to all streams of connection i. Each has a goroutine that reads it.
func (r *run) readHTTP3(i int, answered func()) error {
	remote, err := net.ResolveUDPAddr("udp", r.address())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.reading, timeout)
	defer cancel()
	config := &quic.Config{MaxIdleTimeout: time.Minute, KeepAlivePeriod: 20 * time.Second, InitialPacketSize: firstPacketBytes}
	conn, err := r.sockets[i%len(r.sockets)].Dial(ctx, remote, r.tls(), config)
	if err != nil {
		return fmt.Errorf("QUIC handshake: %w", err)
	}
	requests := (&http3.Transport{DisableCompression: true}).NewClientConn(conn)
	for k := range r.Streams {
		s, request := r.newSubscriber(i*r.Streams + k)
		ctx, cancel := context.WithCancel(r.reading)
		late := time.AfterFunc(timeout/2, cancel) // before the run gives up
		response, err := requests.RoundTrip(request.WithContext(ctx))
		if !late.Stop() {
			return fmt.Errorf("no answer to request %d of an HTTP/3 connection: the relay may allow no more at once", k+1)
		}
		if err != nil {
			cancel()
			return err
		}
		r.readers.Go(func() {
			defer cancel()
			if err := r.resumeIfEnded(r.readBody(response, i, s), i, s); err != nil && r.reading.Err() == nil {
				r.fail(err)
			}
		})
	}
	answered()
	<-r.reading.Done()
	return conn.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "") // so that the relay need not wait for its idle timeout
}
