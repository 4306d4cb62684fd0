package redis

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	patience     = 5 * time.Second // how long the server may send nothing while a reply is due
	linkInterval = 2 * time.Second // between pings, and between checks of the server's role, at least

	// The range of idle_check.
	defaultIdleCheck = time.Second
	maxIdleCheck     = 5 * time.Minute
)

// A server is a client, with what is known about the other end.
type server struct {
	*redis.Client
	idleCheck time.Duration // between the commands of a connection without messages
	reads     *reads

	replica bool
	denied  bool // ROLE is not allowed, or not implemented
	checked time.Time
}

// reads is what the connections to a server share.
type reads struct {
	failed atomic.Bool
	quiet  atomic.Int64 // how long no reply is due, in nanoseconds
}

// checkInterval returns the time between two checks of the server's role.
func (s *server) checkInterval() time.Duration { return max(linkInterval, s.idleCheck) }

// checkLink returns an error if the server is a replica that does not get its primary's writes. Such
// a server answers as usual, from stale data or none. It asks only if the last answer is older than maxAge.
func (s *server) checkLink(ctx context.Context, maxAge time.Duration) error {
	if s.denied || time.Since(s.checked) < maxAge {
		return nil
	}
	role, err := s.Do(ctx, "ROLE").Slice()
	if _, refused := errors.AsType[redis.Error](err); refused { // a failed login fails the next command too
		s.denied = redis.IsPermissionError(err) || redis.HasErrorPrefix(err, "unknown command")
		err = nil
	}
	s.checked, s.replica = time.Now(), len(role) >= 4 && role[0] == "slave"
	if s.replica && role[3] != "connected" {
		return fmt.Errorf("the server is a replica without a link to its primary (state %q)", role[3])
	}
	return err
}

// dialer returns a function that opens connections with deadlines on progress; secure can be nil.
// It refuses once a read has failed: a subscription would reconnect before it reports the error.
func dialer(secure *tls.Config, shared *reads) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if shared.failed.Load() {
			return nil, net.ErrClosed
		}
		conn, err := (&net.Dialer{Timeout: patience}).DialContext(ctx, network, address)
		switch {
		case err != nil:
			return nil, err
		case secure != nil:
			return tls.Client(progressConn{conn, shared}, secure), nil
		}
		return progressConn{conn, shared}, nil
	}
}

// A progressConn gives each Read its own deadline. The client's covers a whole reply, so a large one
// on a slow link would fail at every attempt.
type progressConn struct {
	net.Conn
	*reads
}

func (c progressConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(patience + time.Duration(c.quiet.Load()))); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	if err != nil {
		c.failed.Store(true)
	}
	return n, err
}
