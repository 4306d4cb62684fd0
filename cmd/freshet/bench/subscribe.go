//go:build linux

package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"freshet/cmd/freshet/internal/measure"
)

// subscribe opens all connections, 32 at a time, and waits until each stream has its first block.
func (r *run) subscribe(ctx context.Context) error {
	const handshakes = 32
	r.setPhase("connecting")
	err := measure.Parallel(r.Connections, handshakes, func(i int) error {
		r.connect(i)
		return cmp.Or(ctx.Err(), r.err())
	})
	if err != nil {
		return err
	}
	return r.await(ctx, "streams open", uint64(r.Connections*r.Streams), func(c *counts) uint64 { return c.opened })
}

// connect opens connection i, and returns when the relay has answered all requests on it. A goroutine reads the connection
// until the run ends.
func (r *run) connect(i int) {
	opened := make(chan struct{})
	answered := sync.OnceFunc(func() { close(opened) })
	r.readers.Go(func() {
		defer answered()
		if err := r.read(i, answered); err != nil && r.reading.Err() == nil {
			r.fail(err)
		}
	})
	select {
	case <-opened:
	case <-time.After(timeout):
		r.fail(fmt.Errorf("the relay did not answer within %v", timeout))
	}
}

// read opens connection i, and reads it until it fails or the run ends. It calls answered when all streams are open.
func (r *run) read(i int, answered func()) error {
	if r.Segment != "" {
		return r.readSegments(i, answered)
	}
	if r.Protocol == "h3" {
		return r.readHTTP3(i, answered)
	}
	conn, err := r.dial(i)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(r.reading, func() { conn.Close() })()
	if r.Protocol == "ws" {
		s, request := r.newSubscriber(i)
		return r.resumeIfEnded(r.readWebSocket(conn, request.URL, i, s, answered), i, s)
	}
	if r.Protocol == "h1" {
		return r.readHTTP1(conn, i, answered)
	}
	return r.readHTTP2(conn, i, answered)
}

// dial opens a TCP connection, with TLS if the URL says so.
func (r *run) dial(i int) (net.Conn, error) {
	dialer := measure.Dialer(r.url.Hostname(), i)
	dialer.Timeout = timeout
	conn, err := dialer.DialContext(r.reading, "tcp", r.address())
	if err != nil || r.url.Scheme == "http" {
		return conn, err
	}
	secure := tls.Client(conn, r.tls())
	if err := secure.HandshakeContext(r.reading); err != nil {
		conn.Close()
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	if got := secure.ConnectionState().NegotiatedProtocol; r.Protocol == "h2" && got != "h2" {
		conn.Close()
		return nil, fmt.Errorf("the relay does not speak HTTP/2 over TLS, but %q", got)
	}
	return secure, nil
}

// address returns the relay's HOST:PORT.
func (r *run) address() string {
	return net.JoinHostPort(r.url.Hostname(), cmp.Or(r.url.Port(), r.url.Scheme)) // a scheme is also the name of its port
}

func (r *run) tls() *tls.Config {
	protocol := map[string]string{"h1": "http/1.1", "ws": "http/1.1", "h2": "h2", "h3": "h3"}[r.Protocol]
	return &tls.Config{ServerName: r.url.Hostname(), InsecureSkipVerify: r.Insecure, NextProtos: []string{protocol}}
}

// newSubscriber returns the subscriber of a stream, and its request. Connection i has the streams from i*Streams on.
func (r *run) newSubscriber(stream int) (*subscriber, *http.Request) {
	topic := stream % r.Topics
	target := *r.url
	target.Path = "/events/" + r.topics[topic]
	query := url.Values{}
	if r.Replay > 0 {
		query.Set("from", "oldest")
	}
	if r.Every != "" {
		query.Set("every", r.Every)
	}
	if r.Segment != "" {
		query.Set("segment", r.Segment)
	}
	s := &subscriber{next: 1, topic: topic, paced: r.Every != ""}
	if r.watch.keys > 0 {
		query.Set("keys", r.filter(stream, s))
	}
	if s.mirror = r.mirroring == asMirrors; s.mirror {
		query.Set("format", "mirror.v1")
	}
	if r.Together {
		target.Path = "/events"
		query["topic"] = r.topics
		s.all = slices.Repeat([]uint64{1}, mostTogether)
	}
	target.RawQuery = query.Encode()
	request := &http.Request{Method: http.MethodGet, URL: &target, Host: target.Host, Header: http.Header{"Accept": {"text/event-stream"}}}
	switch {
	case !r.Gzip && !(r.Pair && topic == otherStream):
	case r.Login != "":
		s.kind = otherStream
		request.Header.Set("Authorization", "Bearer "+r.Login)
	case r.Segment != "":
		s.kind = otherStream
		request.Header.Set("Accept-Encoding", "gzip")
	default:
		s.kind = otherStream
		request.Header.Set("Accept-Encoding", "gzip")
		s.gzip = &gzipStream{topic: topic, due: &r.due[topic]}
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.gzipped%keepEvery == 0 {
			s.gzip.kept = &bytes.Buffer{}
			r.kept = append(r.kept, s.gzip)
		}
		r.gzipped++
	}
	return s, request
}

func (r *run) readHTTP1(conn net.Conn, i int, answered func()) error {
	s, request := r.newSubscriber(i)
	if err := request.Write(conn); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), request)
	if err != nil {
		return err
	}
	answered()
	return r.resumeIfEnded(r.readBody(response, i, s), i, s)
}

// readBody reads a stream of connection i until it ends.
func (r *run) readBody(response *http.Response, i int, s *subscriber) error {
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the relay answered %q", response.Status)
	}
	buffer := make([]byte, 4<<10)
	for {
		n, err := response.Body.Read(buffer)
		if err == io.EOF {
			err = errEnded
		}
		if err := cmp.Or(r.received(i, s, buffer[:n], time.Now()), err); err != nil {
			return fmt.Errorf("read a stream: %w", err)
		}
	}
}

// received passes bytes to a subscriber of connection i.
func (r *run) received(i int, s *subscriber, p []byte, at time.Time) error {
	t := &r.tallies[i%len(r.tallies)]
	t.mu.Lock()
	defer t.mu.Unlock()
	return s.receive(p, at, &t.kinds[s.kind])
}
