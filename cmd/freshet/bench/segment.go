//go:build linux

package bench

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
)

// A segmentEnd is the last block of a complete segment.
type segmentEnd struct {
	retry time.Duration
	id    string
}

// parseSegmentEnd returns nil for any other block.
func parseSegmentEnd(block []byte) *segmentEnd {
	var milliseconds int
	var id string
	if _, err := fmt.Sscanf(string(block), "retry: %d\nid: %s\n", &milliseconds, &id); err != nil {
		return nil
	}
	return &segmentEnd{time.Duration(milliseconds) * time.Millisecond, id}
}

// readSegments is read for subscribers that follow segments, as the page script does. They use an
// ordinary HTTP client, since the other side may be a cache.
func (r *run) readSegments(i int, answered func()) error {
	transport, release := r.segmentTransport(i)
	defer release()
	ctx, cancel := context.WithCancelCause(r.reading)
	defer cancel(nil)
	var followers sync.WaitGroup
	for stream := range r.Streams {
		opened := make(chan struct{})
		followers.Go(func() {
			cancel(r.followSegments(ctx, transport, i, i*r.Streams+stream, sync.OnceFunc(func() { close(opened) })))
		})
		select { // one at a time, so that they share a connection
		case <-opened:
		case <-ctx.Done():
		}
	}
	answered()
	followers.Wait()
	return context.Cause(ctx)
}

func (r *run) segmentTransport(i int) (_ http.RoundTripper, release func()) {
	if r.Protocol == "h3" {
		transport := &http3.Transport{TLSClientConfig: r.tls(), DisableCompression: true}
		transport.QUICConfig = &quic.Config{KeepAlivePeriod: 10 * time.Second, InitialPacketSize: firstPacketBytes}
		return transport, func() { _ = transport.Close() }
	}
	dial := func(context.Context, string, string) (net.Conn, error) { return r.dial(i) }
	transport := &http.Transport{DialContext: dial, DialTLSContext: dial, DisableCompression: true, Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(r.Protocol == "h1")
	transport.Protocols.SetHTTP2(r.Protocol == "h2")
	transport.Protocols.SetUnencryptedHTTP2(r.Protocol == "h2c")
	return transport, transport.CloseIdleConnections
}

// followSegments reads one segment after the other for a stream of connection i, until one fails.
func (r *run) followSegments(ctx context.Context, transport http.RoundTripper, i, stream int, opened func()) error {
	s, first := r.newSubscriber(stream)
	query := first.URL.Query()
	for {
		request := first.Clone(ctx)
		request.URL.RawQuery = query.Encode()
		response, err := transport.RoundTrip(request)
		if err != nil {
			return err
		}
		opened()
		s.end = nil
		if err := r.readToEnd(response, i, s); err != nil {
			return fmt.Errorf("read a segment: %w", err)
		}
		if s.end == nil {
			return errors.New("read a segment: it ended before its boundary")
		}
		query.Set("last_event_id", s.end.id)
		select {
		case <-time.After(s.end.retry):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// readToEnd passes a response to its subscriber. The bytes that count are those after decompression.
func (r *run) readToEnd(response *http.Response, i int, s *subscriber) (err error) {
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the relay answered %q", response.Status)
	}
	var text io.Reader = response.Body
	if response.Header.Get("Content-Encoding") == "gzip" {
		if text, err = gzip.NewReader(bufio.NewReader(text)); err != nil {
			return err
		}
	}
	buffer := make([]byte, 4<<10)
	for err == nil {
		var n int
		n, err = text.Read(buffer)
		err = cmp.Or(r.received(i, s, buffer[:n], time.Now()), err)
	}
	if err != io.EOF {
		return err
	}
	return nil
}
