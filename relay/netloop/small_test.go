package netloop

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"freshet/relay/push"
)

// A reflector answers with all that it knows of a request. The query chooses the kind of response.
type reflector struct {
	small atomic.Int32 // requests that bypassed net/http
}

func (m *reflector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, ok := w.(*bufferedResponse); ok {
		m.small.Add(1)
	}
	var body []byte
	query := r.URL.Query()
	if !query.Has("unread") {
		body, _ = io.ReadAll(r.Body)
	}
	if query.Has("panic") {
		panic("on request")
	}
	if query.Has("close") {
		w.Header().Set("Connection", "close")
	}
	if !query.Has("untyped") {
		w.Header().Set("Content-Type", "text/plain")
	}
	w.Header()["X-Echo"] = query["echo"]
	if status, _ := strconv.Atoi(query.Get("status")); status >= 200 && status < 600 {
		w.WriteHeader(status)
		w.Header().Set("X-Late", "ignored")
	}
	if !query.Has("empty") {
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		fmt.Fprintf(w, "%s %q %q %s host=%q from=%s tls=%t length=%d %q %q",
			r.Method, r.RequestURI, r.URL, r.Proto, r.Host, host, r.TLS != nil, r.ContentLength, r.Header, body)
	}
	// The next request must not show this.
	for _, values := range r.Header {
		clear(values)
	}
	r.Header["X-Left"], r.Host, r.URL.Path = []string{"over"}, "left", "/over"
}

func everyPost(*http.Request) bool { return true }

func serveReflector(t testing.TB, e *Engine) (*site, *reflector) {
	m := new(reflector)
	e.Handler, e.Log = m, slog.New(slog.DiscardHandler)
	return serve(t, e), m
}

type halfCloser interface {
	net.Conn
	CloseWrite() error
}

func (s *site) dialHTTP1(t testing.TB, secure bool) halfCloser {
	if secure {
		return tls.Client(dial(t, s.secure), &tls.Config{InsecureSkipVerify: true})
	}
	return dial(t, s.plain).(*net.TCPConn)
}

// converse sends the parts, and describes the responses up to the end of the connection.
func (s *site) converse(t testing.TB, secure bool, parts ...[]byte) string {
	c := s.dialHTTP1(t, secure)
	defer c.Close()
	for _, p := range parts {
		_, _ = c.Write(p) // the server may have refused an earlier part
	}
	_ = c.CloseWrite()
	var all strings.Builder
	for in := bufio.NewReader(c); ; {
		r, err := http.ReadResponse(in, nil)
		if err != nil {
			return all.String()
		}
		body, _ := io.ReadAll(r.Body)
		dated := r.Header.Get("Date") != ""
		r.Header.Del("Date")
		r.Header.Del("Content-Length") // net/http chunks long responses
		fmt.Fprintf(&all, "%s %d dated=%t close=%t %q %s\n", r.Proto, r.StatusCode, dated, r.Close, r.Header, body)
	}
}

func smallPost(target, header, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: relay\r\n%sContent-Length: %d\r\n\r\n%s", target, header, len(body), body)
}

// FuzzSmallEqualsNetHTTP sends the same bytes to an engine with the bypass and to one without.
func FuzzSmallEqualsNetHTTP(f *testing.F) {
	const get = "GET /page HTTP/1.1\r\nHost: relay\r\n\r\n"
	usual := smallPost("/a", "", "one")
	for _, first := range []string{
		usual, get, usual + "\r\n", usual + "\r\n\r\n", usual + "\r\n\r\n\r\n", usual[:len(usual)-1], usual + "x",
		smallPost("/a?unread", "", get), smallPost("/a?status=204", "", ""), smallPost("/a?status=304", "", ""),
		smallPost("/a?status=499&untyped", "", "x"), smallPost("/a?empty&untyped", "", "x"),
		smallPost("/a?close", "", "x"), smallPost("/a?panic", "", "x"), smallPost("/a?echo=a%0D%0Ab:+c&echo=d", "", ""),
		smallPost("/a", "", strings.Repeat("x", smallBytes-len(usual))), smallPost("/a", "", strings.Repeat("x", smallBytes)),
		smallPost("/a", "X: "+strings.Repeat("x", smallBytes)+"\r\n", ""), smallPost("/%zz", "", ""),
		smallPost("http://other/a", "", ""), smallPost("//other/a", "", ""),
		smallPost("/a", "Connection: close\r\n", "x"), smallPost("/a", "Expect: 100-continue\r\n", "x"),
		smallPost("/a", "Expect: more\r\n", "x"), smallPost("/a", "Host: twice\r\n", ""),
		smallPost("/a", "Content-Length: 1\r\n", "x"), smallPost("/a", "Content-Length: 0\r\n", get),
		smallPost("/a", "Content-Length : 0\r\n", "x"), smallPost("/a", "X: a\r\n b\r\n", "x"), smallPost("/a", "X: \x00\r\n", ""),
		smallPost("/a", "Transfer-Encoding: chunked\r\n", "1\r\nx\r\n0\r\n\r\n"), smallPost("/a", "Transfer-Encoding: identity\r\n", "x"),
		smallPost("/a", "Connection: Upgrade\r\nUpgrade: h2c\r\n", "x"), smallPost("/a", "Pragma: no-cache\r\n", "x"),
		smallPost("/a", "Pragma: no-cache\r\nCache-Control: max-age=0\r\n", "x"), smallPost("/a", "Connection: a, Close\r\n", "x"),
		smallPost("/a", "x-a:1\r\nX-A: \t2 \t\r\nX-b:\r\nX-a: \xff\r\n", "x"), smallPost("/a", ": x\r\n", ""), smallPost("/a", "X\r\n", ""),
		smallPost("/a", " X: a\r\n", ""), smallPost("/a", "X: a\nY: b\r\n", ""), smallPost("/a", "X: a\rb\r\n", ""),
		smallPost("/a", strings.Repeat("X: a\r\n", 300), "x"), smallPost("/a", "Trailer: X\r\n", "x"),
		smallPost("/a b", "", ""), smallPost("/a%2Fb?", "", ""), smallPost("/a#b?c", "", ""), smallPost("/a\n", "", ""),
		"POST /a HTTP/1.1\r\nHost: relay\r\nContent-Length: +1\r\n\r\nx", "POST /a HTTP/1.1\r\nHost: relay\r\nContent-Length:\r\n\r\n",
		"POST /a HTTP/1.1\r\nHost: relay\r\nContent-Length: 01\r\n\r\nx", "POST /a HTTP/1.1\r\nHost:\r\n\r\n",
		"POST /a HTTP/1.1\nHost: relay\n\n", "POST /a HTTP/1.1\r\n\r\n", "POST /a HTTP/1.1\r\nHost: a b\r\n\r\n",
		"POST /a HTTP/1.1\r\nHost: relay\r\n\r\n", "POST /a HTTP/1.0\r\nHost: relay\r\nConnection: keep-alive\r\n\r\n",
		"POST /a HTTP/1.2\r\nHost: relay\r\n\r\n", "POST /a HTTP/1.1\r\nHost: relay\r\nContent-Length: -1\r\n\r\n",
	} {
		f.Add([]byte(first+usual+get), uint16(0), false)
		f.Add([]byte(usual+first+usual), uint16(len(usual)+len(first)-1), true)
	}
	f.Add([]byte(usual+"PO"), uint16(0), false)
	with, bypassed := serveReflector(f, &Engine{Small: everyPost, ReuseRequests: true})
	without, _ := serveReflector(f, &Engine{})
	if with.converse(f, true, []byte(usual)); bypassed.small.Load() != 1 {
		f.Fatal("the usual request did not bypass net/http")
	}
	f.Fuzz(func(t *testing.T, sent []byte, cut uint16, secure bool) {
		if len(sent) > 4*smallBytes || bytes.HasPrefix(sent, []byte("PRI")) {
			t.Skip()
		}
		at := min(int(cut), len(sent))
		got, want := with.converse(t, secure, sent[:at], sent[at:]), without.converse(t, secure, sent[:at], sent[at:])
		if got != want {
			t.Errorf("with the bypass:\n%s\nby net/http:\n%s", got, want)
		}
	})
}

func roundTrip(t *testing.T, c net.Conn, request string) *http.Response {
	t.Helper()
	if _, err := io.WriteString(c, request); err != nil {
		t.Fatal(err)
	}
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return r
}

func wantEnd(t *testing.T, c net.Conn) {
	t.Helper()
	if n, err := c.Read(make([]byte, 1)); err != io.EOF {
		t.Fatalf("read %d bytes and %v, want the end of the connection", n, err)
	}
}

func eachTransport(t *testing.T, f func(t *testing.T, secure bool)) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) { f(t, false) })
	t.Run("tls", func(t *testing.T) { f(t, true) })
}

func TestSmallUntilAnotherRequest(t *testing.T) {
	eachTransport(t, func(t *testing.T, secure bool) {
		s, m := serveReflector(t, &Engine{Small: func(r *http.Request) bool { return r.URL.Path == "/small" }})
		c := s.dialHTTP1(t, secure)
		for _, path := range []string{"/small", "/small", "/other", "/small"} {
			if r := roundTrip(t, c, smallPost(path, "", "x")); r.StatusCode != http.StatusOK || r.Close {
				t.Fatalf("%s: %s, close = %t", path, r.Status, r.Close)
			}
		}
		if n := m.small.Load(); n != 2 {
			t.Errorf("%d requests bypassed net/http, want 2", n)
		}
	})
}

func TestSmallWithLateBody(t *testing.T) {
	if testing.Short() {
		t.Skip("depends on real time")
	}
	eachTransport(t, func(t *testing.T, secure bool) {
		s, _ := serveReflector(t, &Engine{Small: everyPost})
		c, request := s.dialHTTP1(t, secure), smallPost("/a", "", "early, late")
		_, _ = io.WriteString(c, strings.TrimSuffix(request, "late"))
		time.Sleep(2 * bodyLag)
		if body, _ := io.ReadAll(roundTrip(t, c, "late").Body); !bytes.HasSuffix(body, []byte(`"early, late"`)) {
			t.Errorf("the handler saw %s", body)
		}
	})
}

func TestSmallThenStream(t *testing.T) {
	eachTransport(t, func(t *testing.T, secure bool) {
		e := &Engine{Small: everyPost}
		k := newTicker(e, 0)
		mux := http.NewServeMux()
		mux.Handle("GET /", k)
		mux.Handle("POST /", new(reflector))
		e.Handler = mux
		c := serve(t, e).dialHTTP1(t, secure)
		roundTrip(t, c, smallPost("/a", "", "x"))
		_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: relay\r\n\r\n")
		r, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		k.send("first\n")
		wantLine(t, bufio.NewReader(r.Body), "first")
	})
}

func TestSmallIdleIsClosed(t *testing.T) {
	if testing.Short() {
		t.Skip("depends on real time")
	}
	eachTransport(t, func(t *testing.T, secure bool) {
		s, _ := serveReflector(t, &Engine{Small: everyPost, Idle: 50 * time.Millisecond})
		c := s.dialHTTP1(t, secure)
		roundTrip(t, c, smallPost("/a", "", "x"))
		wantEnd(t, c)
		wait(t, "its place", func() bool { return s.engine.places.count() == 0 })
	})
}

func TestSmallWhileLeaving(t *testing.T) {
	eachTransport(t, func(t *testing.T, secure bool) {
		entered, proceed := make(chan struct{}), make(chan struct{})
		e := &Engine{Small: everyPost}
		e.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				close(entered)
				<-proceed
			}
		})
		s := serve(t, e)
		idle, busy := s.dialHTTP1(t, secure), s.dialHTTP1(t, secure)
		roundTrip(t, idle, smallPost("/a", "", "x"))
		_, _ = io.WriteString(busy, smallPost("/slow", "", "x"))
		<-entered
		e.Leave()
		wantEnd(t, idle)
		close(proceed)
		for c, request := range map[net.Conn]string{busy: "", s.dialHTTP1(t, secure): smallPost("/new", "", "x")} {
			if r := roundTrip(t, c, request); r.StatusCode != http.StatusOK || !r.Close {
				t.Errorf("%q: %s, close = %t", request, r.Status, r.Close)
			}
			wantEnd(t, c)
		}
	})
}

// The engine ends although a handler waits, and a client does not read.
func TestSmallEndsWithEngine(t *testing.T) {
	t.Parallel()
	entered := make(chan struct{}, 2)
	e := &Engine{Small: everyPost, Options: push.Options{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		entered <- struct{}{}
		if r.URL.Path == "/waits" {
			<-r.Context().Done()
		}
		_, _ = w.Write(make([]byte, 16<<20))
	})}}
	s := serve(t, e)
	for _, path := range []string{"/waits", "/writes"} {
		_, _ = io.WriteString(s.dialHTTP1(t, false), smallPost(path, "", ""))
		<-entered
	}
	s.stop()
	wait(t, "the end of Run", func() bool { return len(s.ended) == 1 })
}

// A handler that the end of the engine interrupts can still say so, with the bypass and without.
func TestInterruptedHandlerAnswers(t *testing.T) {
	eachTransport(t, func(t *testing.T, secure bool) {
		entered := make(chan struct{})
		e := &Engine{Small: func(r *http.Request) bool { return r.URL.Path == "/small" }, lastAnswers: time.Minute}
		e.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			entered <- struct{}{}
			<-r.Context().Done()
			time.Sleep(20 * time.Millisecond) // time for the engine to close the connection, if it would
			w.WriteHeader(http.StatusServiceUnavailable)
		})
		s := serve(t, e)
		waiting := map[string]net.Conn{"/small": s.dialHTTP1(t, secure), "/other": s.dialHTTP1(t, secure)}
		for path, c := range waiting {
			_, _ = io.WriteString(c, smallPost(path, "", "x"))
			<-entered
		}
		s.stop()
		for path, c := range waiting {
			if r := roundTrip(t, c, ""); r.StatusCode != http.StatusServiceUnavailable || !r.Close {
				t.Errorf("%s: %s, close = %t", path, r.Status, r.Close)
			}
		}
	})
}
