package origin_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	ws "github.com/coder/websocket"
	"github.com/quic-go/quic-go/http3"

	"freshet/origin"
	"freshet/origin/nats"
	"freshet/origin/redis"
	"freshet/origin/sse"
	"freshet/origin/websocket"
)

// A serve starts an origin that sends each number of a channel by itself, and points the Source at it.
type serve func(t *testing.T, s *origin.Source, numbers <-chan int)

func TestEventsThatComeDuringACommitAreCommittedTogether(t *testing.T) {
	const asSSE, asJSON = "text/event-stream", "application/x-ndjson"
	for name, serve := range map[string]serve{
		"SSE over HTTP/1.1":  overHTTP(1, asSSE, "id: %d\ndata: %[1]d\n\n"),
		"SSE over HTTP/2":    overHTTP(2, asSSE, "id: %d\ndata: %[1]d\n\n"),
		"SSE over HTTP/3":    overHTTP(3, asSSE, "id: %d\ndata: %[1]d\n\n"),
		"JSON over HTTP/1.1": overHTTP(1, asJSON, "%d\n"),
		"JSON over HTTP/2":   overHTTP(2, asJSON, "%d\n"),
		"JSON over HTTP/3":   overHTTP(3, asJSON, "%d\n"),
		"WebSocket":          overWebSocket(),
		"WebSocket in steps": overWebSocket(websocket.Step{Text: "subscribe"}, websocket.Step{Pause: 1 << 50}, websocket.Step{Text: "more"}),
		"Redis Streams":      overRedis("stream=s"),
		"Redis Pub/Sub":      overRedis("channel=c"),
		"NATS":               overNATS,
		"a prefix": func(t *testing.T, s *origin.Source, numbers <-chan int) {
			overHTTP(1, asSSE, "topic: p/t\ndata: %d\n\n")(t, s, numbers)
			s.Topic, s.Prefix = "", "p/"
		},
		"a template": func(t *testing.T, s *origin.Source, numbers <-chan int) {
			overHTTP(2, asSSE, "data: %d\n\n")(t, s, numbers)
			s.Topic, s.URLs, s.Template = "", nil, s.URLs[0]+"/{topic}"
		},
	} {
		t.Run(name, func(t *testing.T) { countCommits(t, serve) })
	}
}

// countCommits sends each event when the one before has been read, while the first commit lasts.
func countCommits(t *testing.T, serve serve) {
	const events, fewCommits = 1000, 10
	ctx, cancel := context.WithCancel(t.Context())
	sink := &gatedSink{gate: make(chan struct{}), want: events, done: make(chan struct{})}
	s, numbers, read := &origin.Source{Topic: "t", Sink: sink}, make(chan int), make(chan struct{}, events)
	serve(t, s, numbers)
	if open := s.Open; open != nil {
		s.Open = func(ctx context.Context, after string) (origin.Reader, error) {
			r, err := open(ctx, after)
			return watchedReader{r, read}, err
		}
	} else {
		s.Transport = watchedTransport{s.Transport, read}
	}
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		var err error
		if s.Template != "" {
			err = s.Follow(ctx, "t", origin.Place{}, false, func() {})
		} else {
			err = s.Run(ctx, origin.Place{})
		}
		if err != nil {
			t.Error(err)
		}
	})
	var want []string
	for n := 1; n <= events; n++ {
		numbers <- n
		<-read
		want = append(want, strconv.Itoa(n))
	}
	close(sink.gate)
	<-sink.done
	if !slices.Equal(sink.got, want) || sink.commits > fewCommits {
		t.Errorf("%d commits, want at most %d; events: %q", sink.commits, fewCommits, sink.got)
	}
}

// A gatedSink commits nothing until its gate is closed.
type gatedSink struct {
	gate, done chan struct{}
	want       int
	got        []string
	commits    int
}

func (s *gatedSink) Append(_ context.Context, _ string, events []sse.Event) (int, string, error) {
	<-s.gate
	s.commits++
	for _, e := range events {
		s.got = append(s.got, string(e.Data))
	}
	if len(s.got) == s.want {
		close(s.done)
	}
	return len(events), events[len(events)-1].ID, nil
}

func (s *gatedSink) Gap(context.Context, string, string, string) error {
	s.got = append(s.got, "gap")
	return nil
}

func (*gatedSink) End(context.Context, string) error { return nil }

type watchedTransport struct {
	origin.Transport
	read chan<- struct{}
}

func (t watchedTransport) Dial(ctx context.Context, request origin.Request) (origin.Reader, error) {
	r, err := t.Transport.Dial(ctx, request)
	return watchedReader{r, t.read}, err
}

// A watchedReader tells of each event that it has read.
type watchedReader struct {
	origin.Reader
	read chan<- struct{}
}

func (r watchedReader) MayReadAhead() bool {
	return r.Reader.(interface{ MayReadAhead() bool }).MayReadAhead()
}

func (r watchedReader) Next(ctx context.Context) ([]sse.Event, error) {
	messages, err := r.Reader.Next(ctx)
	for _, m := range messages {
		if !m.Control() {
			r.read <- struct{}{}
		}
	}
	return messages, err
}

// each calls send with the numbers, until the test ends.
func each(t *testing.T, numbers <-chan int, send func(n int)) {
	for {
		select {
		case n := <-numbers:
			send(n)
		case <-t.Context().Done():
			return
		}
	}
}

func overHTTP(version int, contentType, format string) serve {
	return func(t *testing.T, s *origin.Source, numbers <-chan int) {
		handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.ProtoMajor != version {
				t.Errorf("the request is %s", r.Proto)
			}
			w.Header().Set("Content-Type", contentType)
			each(t, numbers, func(n int) {
				fmt.Fprintf(w, format, n)
				w.(http.Flusher).Flush()
			})
		})
		server := httptest.NewUnstartedServer(handler)
		server.EnableHTTP2 = version == 2
		server.StartTLS()
		t.Cleanup(server.Close)
		s.Transport, s.URLs, s.Client = origin.HTTPStream{}, []string{server.URL}, server.Client()
		if version < 3 {
			return
		}
		socket, err := net.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		quic := &http3.Server{Handler: handler, TLSConfig: &tls.Config{Certificates: server.TLS.Certificates}}
		go quic.Serve(socket)
		client := &http3.Transport{TLSClientConfig: server.Client().Transport.(*http.Transport).TLSClientConfig}
		t.Cleanup(func() { client.Close(); quic.Close(); socket.Close() })
		s.URLs, s.Client = []string{"https://" + socket.LocalAddr().String()}, &http.Client{Transport: client}
	}
}

func overWebSocket(steps ...websocket.Step) serve {
	return func(t *testing.T, s *origin.Source, numbers <-chan int) {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c, err := ws.Accept(w, r, nil)
			if err != nil {
				t.Error(err)
				return
			}
			defer c.CloseNow()
			each(t, numbers, func(n int) { c.Write(t.Context(), ws.MessageText, []byte(strconv.Itoa(n))) })
		}))
		t.Cleanup(server.Close)
		s.Transport, s.Client = &websocket.Transport{Send: steps}, server.Client()
		s.URLs = []string{strings.Replace(server.URL, "https", "wss", 1)}
	}
}

func overRedis(query string) serve {
	return func(t *testing.T, s *origin.Source, numbers <-chan int) {
		var added atomic.Int64
		s.URLs = []string{"redis://" + listen(t, func(c net.Conn) { playRedis(t, c, numbers, &added) }) + "?" + query}
		transport, err := redis.New(redis.Config{URLs: s.URLs})
		if err != nil {
			t.Fatal(err)
		}
		s.Transport = transport
	}
}

func overNATS(t *testing.T, s *origin.Source, numbers <-chan int) {
	address := listen(t, func(c net.Conn) { playNATS(t, c, numbers) })
	s.Open = (&nats.Stream{URLs: []string{"nats://" + address + "/S"}}).Open
}

// A plainTransport hides its Readers' optional methods.
type plainTransport struct{ origin.Transport }

func (w plainTransport) Dial(ctx context.Context, r origin.Request) (origin.Reader, error) {
	in, err := w.Transport.Dial(ctx, r)
	if err != nil {
		return nil, err
	}
	return struct{ origin.Reader }{in}, nil
}

func TestWrappedWebSocketReturnsWhatHasComeMeanwhile(t *testing.T) {
	const total = 2000
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, err := ws.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer c.CloseNow()
		for i := range total {
			_ = c.Write(r.Context(), ws.MessageText, fmt.Append(nil, i))
		}
		<-c.CloseRead(r.Context()).Done()
	}))
	defer server.Close()
	request := origin.Request{URL: "ws" + server.URL[4:], Client: server.Client(), IdleTimeout: time.Hour, MaxMessage: 100}
	r, err := plainTransport{&websocket.Transport{}}.Dial(t.Context(), request)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	largest := 0
	for n := 0; n < total; {
		messages, err := r.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range messages {
			if string(m.Data) != fmt.Sprint(n) {
				t.Fatalf("message %d is %q", n, m.Data)
			}
			n++
		}
		if largest = max(largest, len(messages)); largest == 1 {
			time.Sleep(10 * time.Millisecond) // a commit
		}
	}
	if largest == 1 || largest > 512 {
		t.Errorf("at most %d messages came at once", largest)
	}
}
