package netloop

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"time"

	"freshet/relay/h2"
	"freshet/relay/internal/duplex"
	"freshet/relay/push"
)

var (
	errForeign = errors.New("netloop: the request is not served by this engine")
	errBegun   = errors.New("netloop: the answer has begun already")
)

// Take gives the answer to r to a loop; see push.Engine. After an error over HTTP/1.1 the connection may be lost.
func (e *Engine) Take(w http.ResponseWriter, r *http.Request, body push.Body, fanouts ...push.Fanout) error {
	c, _ := r.Context().Value(connKey{}).(*conn)
	if c == nil || c.engine != e {
		return errForeign
	}
	if response, ok := push.Unwrap[*response](w); ok { // over HTTP/2
		return response.takeOver(body, fanouts)
	}
	if r.ProtoMajor != 1 {
		return errForeign
	}
	return c.takeHTTP1(w, r, body, fanouts)
}

// takeOver is Take for HTTP/2.
func (w *response) takeOver(body push.Body, fanouts []push.Fanout) error {
	if w.taken || w.begun || w.n > 0 {
		return errBegun
	}
	w.taken = true
	x := w.exchange
	g := &takeover{body: body, fanouts: fanouts, head: h2.AppendFields(make([]byte, 0, usualBlock), http.StatusOK, responseFields(w.Header()))}
	x.mu.Lock()
	x.takeover = g
	x.post()
	x.mu.Unlock()
	return nil
}

// takeHTTP1 is Take for HTTP/1.1. It moves the connection from net/http to a loop.
func (c *conn) takeHTTP1(w http.ResponseWriter, r *http.Request, body push.Body, fanouts []push.Fanout) error {
	header := w.Header().Clone()
	nc, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return fmt.Errorf("take stream: %w", err)
	}
	if connOf(nc) != c {
		_ = nc.Close()
		return errNotHijacked
	}
	_ = nc.SetDeadline(time.Time{})
	s := &stream{conn: c}
	t := &takenHTTP1{stream: s, takeover: takeover{body: body, fanouts: fanouts}}
	header.Del("Content-Length")
	if header.Get("Date") == "" {
		header.Set("Date", date())
	}
	var head bytes.Buffer
	if upgraded, ok := body.(duplex.Body); ok {
		head.WriteString("HTTP/1.1 101 Switching Protocols\r\n")
		t.early, _ = buffered.Peek(buffered.Reader.Buffered())
		upgraded.Attach((*resumed)(c))
	} else {
		head.WriteString("HTTP/1.1 200 OK\r\n")
		header.Set("Connection", "close") // it cannot be used for another request
		if r.ProtoAtLeast(1, 1) {
			header.Set("Transfer-Encoding", "chunked")
			s.flags |= chunked
		}
	}
	_ = header.Write(&head)
	head.WriteString("\r\n")
	t.head = bytes.Clone(head.Bytes())

	l := c.engine.pick()
	if err := c.handOver(l); err != nil {
		_ = c.Close()
		return fmt.Errorf("take stream: %w", err)
	}
	l.push(t)
	return nil
}

// takenHTTP1 is the task that gives a connection and its only stream to a loop.
type takenHTTP1 struct {
	stream *stream
	early  []byte // input of an upgraded connection that net/http has read already
	takeover
}

func (t *takenHTTP1) run(l *loop) {
	s := t.stream
	c := s.conn
	if !l.add(c) {
		s.flags |= gone
		c.join(s, t.body, nil, nil)
		return
	}
	c.phase = open
	c.only = s
	c.streams = 1
	c.join(s, t.body, t.head, t.fanouts)
	if len(t.early) > 0 {
		c.receive(t.early)
	}
	c.queueRead()
	if l.draining {
		c.goAway()
	}
}
