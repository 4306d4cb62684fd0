package mirror

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"freshet/origin/sse"
	"freshet/relay"
	"freshet/relay/internal/replication"
)

const (
	connectTimeout  = 3 * time.Second
	responseTimeout = 20 * time.Second // a relay can wait for a feed, a log and an id in turn
)

// An upstream is one entry of Config.Of. Redirects are not followed: the token goes nowhere else.
type upstream struct {
	url     string
	streams *http.Transport
	queries *http.Transport // separate, since streams that wait for a query can fill the window
	http1   *http.Transport
	noH2C   atomic.Bool // a plain-text proxy without HTTP/2 stands in between

	connecting chan struct{} // a semaphore; see roundTrip
}

func newUpstream(url string, c Config) *upstream {
	dial := c.Dial
	if dial == nil {
		dial = (&net.Dialer{Timeout: connectTimeout}).DialContext
	}
	dialWatched := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &watchedConn{Conn: conn}, nil
	}
	transport := func(h2c bool) *http.Transport {
		t := &http.Transport{
			DialContext:         dialWatched,
			TLSClientConfig:     c.TLS.Clone(),
			TLSHandshakeTimeout: 2 * connectTimeout,
			IdleConnTimeout:     time.Minute,
			DisableCompression:  true,
			Protocols:           new(http.Protocols),
			HTTP2: &http.HTTP2Config{
				SendPingTimeout: pingAfter, PingTimeout: pingTimeout,
				MaxReceiveBufferPerStream: 1 << 20, MaxReceiveBufferPerConnection: 4<<20 - 1,
			},
		}
		if t.Protocols.SetUnencryptedHTTP2(h2c); !h2c {
			t.Protocols.SetHTTP1(true)
			t.Protocols.SetHTTP2(true)
			t.Proxy = http.ProxyFromEnvironment
		}
		return t
	}
	u := &upstream{url: strings.TrimRight(url, "/"), connecting: make(chan struct{}, maxConnecting)}
	u.streams, u.queries, u.http1 = transport(u.isPlain()), transport(u.isPlain()), transport(false)
	return u
}

func (u *upstream) isPlain() bool { return strings.HasPrefix(strings.ToLower(u.url), "http:") }

func (u *upstream) close() {
	u.streams.CloseIdleConnections()
	u.queries.CloseIdleConnections()
	u.http1.CloseIdleConnections()
}

type request struct {
	topic, token, lastID string
	route, pulses        bool
	stateFirst           bool // see replication.StateFirstHeader
	older                bool // see replication.OlderHeader
	backlog              int  // see replication.BacklogHeader; 0 = no limit
}

// A statusError is a response other than 200.
type statusError struct {
	status  int
	problem relay.Problem // zero if a proxy has responded
}

func (e *statusError) HTTPStatus() int { return e.status }

func (e *statusError) Error() string {
	return fmt.Sprintf("the upstream responded %d %s: %q", e.status, http.StatusText(e.status), e.problem.Detail)
}

func statusOf(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.status
	}
	return 0
}

// problemOf returns what a relay has said about a refusal; zero = nothing.
func problemOf(err error) (p relay.Problem) {
	if e, ok := errors.AsType[*statusError](err); ok {
		p = e.problem
	}
	return p
}

var (
	errTooOld = errors.New("the upstream is too old to be mirrored: it does not support " + replication.Format + "; upgrade it")
	errSilent = errors.New("the upstream timed out")
)

// A stream is the response to a request.
type stream struct {
	body     io.ReadCloser
	frames   *bufio.Reader
	cancel   context.CancelCauseFunc
	watchdog *time.Timer
	silence  time.Duration // after which the watchdog ends the stream
	clock    *pulseClock   // nil = it has no pulses
}

// open sends a request. The caller must close the stream.
func (u *upstream) open(ctx context.Context, r request) (_ *stream, err error) {
	target, transport := u.url+"/events/"+sse.EscapeTopic(r.topic)+"?format="+replication.Format, u.streams
	if r.route {
		target, transport = target+"&route=true", u.queries
	}
	if r.pulses {
		target += "&pulse=true"
	}
	if u.noH2C.Load() {
		transport = u.http1
	}
	s := &stream{body: http.NoBody, silence: time.Minute}
	ctx, s.cancel = context.WithCancelCause(ctx)
	s.watchdog = time.AfterFunc(responseTimeout, func() { s.cancel(errSilent) })
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	began := time.Now()
	var connecting atomic.Int64 // a time.Duration
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { connecting.Store(int64(time.Since(began))) }})
	req, err := http.NewRequestWithContext(watchConnection(ctx, transport), http.MethodGet, target, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", "freshet-mirror")
	if r.token != "" {
		req.Header.Set("Authorization", "Bearer "+r.token)
	}
	if r.lastID != "" {
		req.Header.Set("Last-Event-ID", r.lastID)
	}
	req.Header.Set(replication.DeflateHeader, "1")
	if r.stateFirst {
		req.Header.Set(replication.StateFirstHeader, "1")
	}
	if r.older {
		req.Header.Set(replication.OlderHeader, "1")
	}
	if r.backlog > 0 {
		req.Header.Set(replication.BacklogHeader, strconv.Itoa(r.backlog))
	}
	res, err := u.roundTrip(transport, req, r.topic != replication.ControlTopic)
	if err != nil {
		return nil, err
	}
	if heartbeat, err := time.ParseDuration(res.Header.Get(replication.HeartbeatHeader)); err == nil {
		s.silence = 2*heartbeat + outageNotice
	}
	if res.Header.Get(replication.PulseHeader) == "true" {
		s.clock = newPulseClock(began.Add(time.Duration(connecting.Load())), time.Now())
	}
	var text io.Reader = s
	if res.Header.Get(replication.DeflateHeader) == "1" {
		text = replication.NewInflater(s)
	}
	s.body, s.frames = res.Body, bufio.NewReader(text)
	return s, checkResponse(res, r.topic)
}

const maxConnecting = 8

// roundTrip limits how many requests of topics look for a connection at once. When all connections
// are full, net/http dials for each waiting request: thousands of handshakes after a failover.
func (u *upstream) roundTrip(t *http.Transport, req *http.Request, ofTopic bool) (*http.Response, error) {
	if !ofTopic {
		return t.RoundTrip(req)
	}
	select {
	case u.connecting <- struct{}{}:
	case <-time.After(connectTimeout):
		return nil, errSilent
	case <-req.Context().Done():
		return nil, req.Context().Err()
	}
	release := sync.OnceFunc(func() { <-u.connecting })
	defer release()
	trace := &httptrace.ClientTrace{WroteHeaders: release}
	return t.RoundTrip(req.WithContext(httptrace.WithClientTrace(req.Context(), trace)))
}

func checkResponse(res *http.Response, topic string) error {
	if res.StatusCode != http.StatusOK {
		var problem relay.Problem
		_ = json.NewDecoder(io.LimitReader(res.Body, 2<<10)).Decode(&problem) // a proxy sends none
		if problem.Field == "format" || problem.Field == "topic" && topic == replication.ControlTopic {
			return errTooOld
		}
		if segment, _, nested := strings.Cut(topic, "/"); nested && problem.Prefix == "" && strings.Contains(problem.Detail, "pulled by feed") {
			problem.Prefix = segment + "/" // 0.2.0 does not name a template's prefix
		}
		return &statusError{res.StatusCode, problem}
	}
	switch kind, _, _ := strings.Cut(res.Header.Get("Content-Type"), ";"); kind {
	case replication.ContentType:
		return nil
	case "text/event-stream":
		return errTooOld
	default:
		return fmt.Errorf("the upstream is not a relay's public listener: it sent Content-Type %.64q", kind)
	}
}

func (s *stream) Read(p []byte) (int, error) {
	s.watchdog.Reset(s.silence)
	return s.body.Read(p)
}

func (s *stream) next() (replication.Kind, []byte, error) { return replication.Read(s.frames) }

// hasEvent reports whether next would return an event without waiting.
func (s *stream) hasEvent() bool {
	buffered, _ := s.frames.Peek(s.frames.Buffered())
	return replication.StartsWithEvent(buffered)
}

func (s *stream) close() {
	s.watchdog.Stop()
	s.cancel(nil)
	s.body.Close()
}

// backOff waits after so many consecutive failures: briefly until each upstream was tried, then
// for up to two seconds.
func (m *Mirror) backOff(ctx context.Context, failures int) {
	limit := min(50*time.Millisecond<<min(failures/len(m.upstreams), 6), 2*time.Second)
	sleep(ctx, limit/2+rand.N(limit/2))
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
