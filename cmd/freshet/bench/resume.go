//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

// resumePause keeps a relay that ends each stream at once from being asked in a tight loop.
const resumePause = 10 * time.Millisecond

// resumeIfEnded resumes a stream of connection i if err says that the relay has ended it. It returns any other error.
func (r *run) resumeIfEnded(err error, i int, s *subscriber) error {
	if !errors.Is(err, errEnded) {
		return err
	}
	r.resume(i, s)
	return nil
}

// resume gives a subscriber of connection i a new stream whenever the relay ends one, until the run ends. The caller
// no longer uses s.
//
// To save CPU, subscribers read no ids and do not decompress. So the new stream begins with the oldest retained event,
// and the subscriber skips those that it has. It does not wait as a viewer would, since that would count as latency.
func (r *run) resume(i int, s *subscriber) {
	target := *r.url
	target.Path, target.RawQuery = "/events/"+r.topics[s.topic], "from=oldest"
	isCompressed := s.gzip != nil
	r.readers.Go(func() {
		for r.reading.Err() == nil {
			r.countMove(i, s)
			err := r.readResumed(&target, isCompressed, i, s)
			if err != nil && !errors.Is(err, errEnded) && r.reading.Err() == nil {
				r.fail(fmt.Errorf("resume a stream that the relay had ended: %w", err))
				return
			}
			time.Sleep(resumePause)
		}
	})
}

// countMove also prepares the subscriber for its next stream.
func (r *run) countMove(i int, s *subscriber) {
	t := &r.tallies[i%len(r.tallies)]
	t.mu.Lock()
	defer t.mu.Unlock()
	t.kinds[s.kind].moved++
	if s.gzip != nil {
		s.gzip.hasEnded, s.gzip.lastEvent = true, s.next-1
	}
	s.gzip, s.partial, s.resumed = nil, nil, true
}

func (r *run) readResumed(target *url.URL, isCompressed bool, i int, s *subscriber) error {
	if r.Protocol == "ws" {
		conn, err := r.dial(i)
		if err != nil {
			return err
		}
		defer conn.Close()
		defer context.AfterFunc(r.reading, func() { conn.Close() })()
		return r.readWebSocket(conn, target, i, s, func() {})
	}
	request, err := http.NewRequestWithContext(r.reading, http.MethodGet, target.String(), nil)
	if err != nil {
		return err
	}
	if isCompressed {
		request.Header.Set("Accept-Encoding", "gzip")
	}
	response, err := r.resumeTransport(i).RoundTrip(request)
	if err != nil {
		return err
	}
	return r.readToEnd(response, i, s)
}

// resumeTransport returns the transport that the resumed streams of connection i share.
func (r *run) resumeTransport(i int) http.RoundTripper {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.resumeTransports[i] == nil {
		transport, release := r.segmentTransport(i)
		context.AfterFunc(r.reading, release)
		r.resumeTransports[i] = transport
	}
	return r.resumeTransports[i]
}
