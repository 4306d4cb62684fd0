package relay

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/quic-go/quic-go/http3"

	"freshet/origin/sse"
	"freshet/relay/access"
	"freshet/relay/h3"
	"freshet/relay/internal/testcert"
	"freshet/relay/netloop"
	"freshet/relay/push"
	"freshet/relay/topic"
)

// newTestRelay returns a relay that is asked through its handler. Unless
// Access.Publishers is set, be it to an empty list, anybody may publish.
func newTestRelay(t testing.TB, c Config) *Relay {
	t.Helper()
	c.Dev = c.Access.Publishers == nil
	r := newWithLogs(t, c)
	t.Cleanup(func() {
		r.beginDrain()
		r.stop()
		r.background.Wait()
	})
	return r
}

// publishers have a token each.
func publishers(tokens ...string) []access.Publisher {
	list := []access.Publisher{}
	for _, t := range tokens {
		list = append(list, access.Publisher{Token: t})
	}
	return list
}

// ask sends the relay's handler one request from this machine.
func ask(r *Relay, method, target, body string, header ...string) *httptest.ResponseRecorder {
	req := httptest.NewRequest(method, target, strings.NewReader(body))
	req.RemoteAddr = "127.0.0.1:4242"
	req.Host = "localhost"
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	r.Handler().ServeHTTP(w, req)
	return w
}

// mustPublish commits one event and returns its id.
func mustPublish(t testing.TB, r *Relay, topic string, e sse.Event) string {
	t.Helper()
	receipt, err := r.Publish(context.Background(), topic, "", e)
	if err != nil {
		t.Fatalf("publish to %s: %v", topic, err)
	}
	return receipt.ID
}

// publishNumbers commits events with the data 1, 2, ... n after those before.
func publishNumbers(t testing.TB, r *Relay, topic string, from, to int) {
	t.Helper()
	for i := from; i <= to; i++ {
		mustPublish(t, r, topic, sse.Event{Data: fmt.Append(nil, i)})
	}
}

// joinTopic subscribes without a request.
func joinTopic(t testing.TB, r *Relay, name string, from topic.Start) push.Body {
	t.Helper()
	return joinTopicAs(t, r, name, from, topic.Client{})
}

func joinTopicAs(t testing.TB, r *Relay, name string, from topic.Start, c topic.Client) push.Body {
	t.Helper()
	woken := make(push.Signal, 1)
	p, err := r.topics.Join(name, from, netip.Addr{}, woken)
	if err != nil {
		t.Fatal(err)
	}
	for p.Waits() {
		<-woken
	}
	if err := p.Finish(); err != nil {
		t.Fatal(err)
	}
	var over limit
	if c.Holder, over = r.admission.subscriber("192.0.2.1:1"); over != "" {
		t.Fatalf("refused by limits.%s", over)
	}
	s, _ := p.Begin(c)
	s.Start(0)
	return s
}

// pull returns everything that the stream has now, asking for max bytes at a time.
func pull(s push.Body, max int) (all []byte) {
	for {
		p, end := s.Next(max)
		if all = append(all, p...); end || len(p) == 0 {
			return all
		}
	}
}

// kept returns the events that the relay has of a topic.
func kept(t testing.TB, r *Relay, name string) []sse.Event {
	t.Helper()
	s := joinTopic(t, r, name, topic.Start{From: topic.FromOldest})
	defer s.Close(nil)
	return decode(pull(s, 4096))[1:]
}

// decode returns the events of a stream's bytes.
func decode(stream []byte) (events []sse.Event) {
	var d sse.Decoder
	d.Feed(stream)
	for e := (sse.Event{}); d.Next(&e); {
		events = append(events, e.Clone())
	}
	return events
}

// wantScript wants a stream of these events: "open 4", "freshet.gap", "7".
func wantScript(t testing.TB, stream []byte, want ...string) {
	t.Helper()
	var got []string
	for _, e := range decode(stream) {
		switch {
		case e.Type == sse.TypeOpen:
			got = append(got, "open "+e.ID[strings.LastIndexByte(e.ID, '-')+1:])
		case e.Control():
			got = append(got, e.Type)
		default:
			got = append(got, string(e.Data))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("the stream (-want +got):\n%s%q", diff, stream)
	}
}

// A servedRelay runs on loopback listeners until the test ends.
type servedRelay struct {
	*Relay
	plain, public, admin string // addresses
	http3                string
	roots                *x509.CertPool

	cancel context.CancelFunc
	done   chan error
}

// serveRelay starts a relay. Who may publish is as for newTestRelay.
func serveRelay(t testing.TB, c Config) *servedRelay {
	t.Helper()
	c.Dev = c.Access.Publishers == nil
	listen := func() net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	if c.Plain == nil {
		c.Plain = listen()
	}
	if c.Public == nil {
		c.Public = listen()
	}
	c.AdminListener = listen()
	cert, roots := testcert.Localhost()
	if c.HTTP3 == nil {
		udp, err := net.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		c.HTTP3 = udp
	}
	c.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	if c.Drain == 0 {
		c.Drain = 200 * time.Millisecond
	}
	r := newWithLogs(t, c)
	ctx, cancel := context.WithCancel(context.Background())
	s := &servedRelay{Relay: r, plain: c.Plain.Addr().String(), public: c.Public.Addr().String(), admin: c.AdminListener.Addr().String(), http3: c.HTTP3.LocalAddr().String(), roots: roots, cancel: cancel, done: make(chan error, 1)}
	go func() { s.done <- r.Run(ctx) }()
	t.Cleanup(func() { s.shut(t) })
	return s
}

// shut drains the relay and waits for it. It may be called twice.
func (s *servedRelay) shut(t testing.TB) {
	t.Helper()
	s.cancel()
	if s.done == nil {
		return
	}
	if err := <-s.done; err != nil {
		t.Errorf("Run: %v", err)
	}
	s.done = nil
}

// holdDrain keeps a drain from ending, and a request open on each client's connection, until release is called. Otherwise a connection
// is closed soon after its last stream, and over HTTP/3 the client loses what it has not read by then. Config.Drain must be long.
func (s *servedRelay) holdDrain(t testing.TB, protocols ...protocol) (release func()) {
	t.Helper()
	var publishers []*puppetPublisher
	for _, p := range protocols {
		before := s.admission.publishes.Taken()
		publishers = append(publishers, p.publish(t, "held", "Content-Type", "text/plain"))
		eventually(t, "a request is open over "+p.name, func() bool { return s.admission.publishes.Taken() > before })
	}
	subscriber := joinTopic(t, s.Relay, "held", topic.Start{})
	release = sync.OnceFunc(func() {
		for _, p := range publishers {
			p.body.Close()
		}
		subscriber.Close(nil)
	})
	t.Cleanup(release)
	return release
}

// arrive runs a client in a goroutine, and waits until the relay counts one more subscriber. If a crowd connects all at once, a busy
// machine lets some of its handshakes time out.
func (s *servedRelay) arrive(t testing.TB, client func()) {
	t.Helper()
	before := s.Subscribers()
	go client()
	eventually(t, "a subscriber arrives", func() bool { return s.Subscribers() > before })
}

// inHandlers is how many requests are in their handlers.
func (s *servedRelay) inHandlers() (n int) {
	for _, e := range s.engines {
		switch e := e.(type) {
		case *netloop.Engine:
			n += e.Stats().Requests
		case *h3.Server:
			n += int(e.Stats().Requests)
		}
	}
	return n
}

// protocol is one way to reach a relay.
type protocol struct {
	name   string
	url    string
	client *http.Client
}

// protocols returns a client for each protocol that the relay serves.
func (s *servedRelay) protocols(t testing.TB) []protocol {
	make := func(name, url string, set func(*http.Protocols)) protocol {
		tlsConfig := &tls.Config{RootCAs: s.roots, ServerName: "localhost"}
		tr := &http.Transport{TLSClientConfig: tlsConfig, Protocols: new(http.Protocols), DisableCompression: true}
		set(tr.Protocols)
		t.Cleanup(tr.CloseIdleConnections)
		return protocol{name, url, &http.Client{Transport: tr}}
	}
	overQUIC := &http3.Transport{TLSClientConfig: &tls.Config{RootCAs: s.roots, ServerName: "localhost"}, DisableCompression: true}
	t.Cleanup(func() { overQUIC.Close() })
	return []protocol{
		make("http1", "http://"+s.plain, func(p *http.Protocols) { p.SetHTTP1(true) }),
		make("h2c", "http://"+s.plain, func(p *http.Protocols) { p.SetUnencryptedHTTP2(true) }),
		make("h2", "https://"+s.public, func(p *http.Protocols) { p.SetHTTP2(true) }),
		{"h3", "https://" + s.http3, &http.Client{Transport: overQUIC}},
		make("http1-tls", "https://"+s.public, func(p *http.Protocols) { p.SetHTTP1(true) }),
	}
}

// puppet is a subscriber that does as it is told.
type puppet struct {
	t      testing.TB
	events *sse.Reader
	body   io.ReadCloser
	open   sse.Event // the block that opened the stream
	tail   tail
}

// tail keeps the last bytes written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = (*t)[max(len(*t)-64, 0):]
	return len(p), nil
}

// subscribe opens a stream of the topic; header are pairs.
func (p protocol) subscribe(t testing.TB, path string, header ...string) *puppet {
	t.Helper()
	req, err := http.NewRequest("GET", p.url+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "text/event-stream")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res, err := p.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { res.Body.Close() })
	if res.StatusCode != http.StatusOK || res.Header.Get("Content-Type") != "text/event-stream" {
		b, _ := io.ReadAll(res.Body)
		t.Fatalf("GET %s: %s, %s\n%s", path, res.Status, res.Header, b)
	}
	s := &puppet{t: t, body: res.Body}
	s.events = sse.NewReader(io.TeeReader(res.Body, &s.tail))
	s.open = s.next()
	if s.open.Type != sse.TypeOpen || s.open.ID == "" || len(s.open.Data) != 0 {
		t.Fatalf("the stream opened with %+v", s.open)
	}
	return s
}

func (s *puppet) next() sse.Event {
	s.t.Helper()
	var e sse.Event
	if err := s.events.Read(&e); err != nil {
		s.t.Fatalf("reading a stream: %v", err)
	}
	return e.Clone()
}

// WantData reads events, which must be of no type and have this data.
func (s *puppet) WantData(data ...string) {
	s.t.Helper()
	for _, want := range data {
		if e := s.next(); e.Type != "" || string(e.Data) != want {
			s.t.Fatalf("got event %q %q, want data %q", e.Type, e.Data, want)
		}
	}
}

// WantNumbers reads the events of publishNumbers.
func (s *puppet) WantNumbers(from, to int) {
	s.t.Helper()
	for i := from; i <= to; i++ {
		s.WantData(fmt.Sprint(i))
	}
}

// WantType reads one event of the type and returns it.
func (s *puppet) WantType(kind string) sse.Event {
	s.t.Helper()
	e := s.next()
	if e.Type != kind {
		s.t.Fatalf("got event %q %q, want type %q", e.Type, e.Data, kind)
	}
	return e
}

// WantEnd wants the stream to end after whole events.
func (s *puppet) WantEnd() {
	s.t.Helper()
	var e sse.Event
	if err := s.events.Read(&e); err != io.EOF {
		s.t.Fatalf("got event %+v, error %v, want the end of the stream", e, err)
	}
}

// Cut closes the stream from the client's side.
func (s *puppet) Cut() { s.body.Close() }

// LastEventID is what the client would resume from.
func (s *puppet) LastEventID() string { return s.events.LastEventID() }

// eventually waits until the condition holds. The limit only ends a test that hangs: a busy machine may take long.
func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); {
		if time.Now().After(deadline) {
			t.Fatalf("not within a minute: %s", what)
		}
		time.Sleep(time.Millisecond) // between two looks at the predicate
	}
}

// Publish commits one event, as a POST does.
func (r *Relay) Publish(ctx context.Context, topic, key string, e sse.Event) (Receipt, error) {
	return r.publishEvent(ctx, topic, key, e, false, nil)
}
