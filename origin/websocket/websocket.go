// Package websocket is the origin.Transport for WebSocket providers.
//
// Dial connects and runs the login steps. Each message, text or binary, is then one message of the
// feed: a gzip file is inflated, and other binary data is a loss. A WebSocket has no ids and no
// replay, so a reconnect is a gap unless a transform keeps a cursor.
//
// A connection owns one goroutine that pings, and one for each repeated text. Close waits for them.
// The provider's pings are answered while Next waits.
package websocket

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/coder/websocket"

	"freshet/origin"
	"freshet/origin/internal/blocking"
	"freshet/origin/sse"
)

// A Step is one step after connecting. Set Text, Text and Every, Wait, or Pause.
type Step struct {
	Text  string        // is sent as a text message
	Every time.Duration // if positive, Text is sent at this interval instead of at once
	Wait  string        // the next step waits for a message that contains this
	Pause time.Duration // the next step waits this long, while messages flow
}

// Transport pulls ws:// and wss:// URLs.
type Transport struct {
	// Send is run in order after each connect. In a template, {topic} and {name} are replaced.
	Send []Step
	// DropAwaited keeps the messages that end a Wait out of the feed.
	DropAwaited bool
}

var errIdle = fmt.Errorf("the origin sent nothing for idle_timeout: %w", context.DeadlineExceeded)

// Capabilities implements origin.Transport.
func (*Transport) Capabilities() origin.Capabilities { return origin.Capabilities{} }

// Dial implements origin.Transport. It returns when the last Wait is over; for a transform, at once.
// The remaining steps run in the Reader's Next.
func (t *Transport) Dial(ctx context.Context, r origin.Request) (origin.Reader, error) {
	steps, err := newScript(t, r)
	if err != nil {
		return nil, err
	}
	c := &connection{request: r, script: steps}
	c.messages = blocking.NewReader(ctx, c.receive)
	ctx, c.cancel = context.WithCancelCause(ctx)
	c.ctx, c.idle = ctx, time.AfterFunc(r.IdleTimeout, func() { c.cancel(errIdle) })
	if err = c.dial(ctx); err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	} else {
		c.idle.Stop()
		c.repeat(ctx, r.IdleTimeout/3, func() error { return c.ping(ctx) })
		if err = c.start(ctx); err != nil {
			err = acceptedError{err}
		}
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// An acceptedError is a failure of Dial after the handshake.
type acceptedError struct{ error }

func (e acceptedError) Unwrap() error { return e.error }

// Accepted is for origin.Transport.
func (acceptedError) Accepted() bool { return true }

type connection struct {
	// Static after Dial.
	request origin.Request
	socket  *websocket.Conn
	ctx     context.Context // ends with the connection
	cancel  context.CancelCauseFunc
	idle    *time.Timer // runs while the connection waits for the origin
	running sync.WaitGroup

	// Owned by the caller of Dial and Next.
	script
	messages *blocking.Reader

	buffer bytes.Buffer // owned by receive
}

func (c *connection) dial(ctx context.Context) error {
	r := c.request
	alive := func(context.Context, []byte) { c.idle.Reset(r.IdleTimeout) }
	options := &websocket.DialOptions{
		HTTPClient: tunneled(r.Client), HTTPHeader: r.Header, Host: r.Header.Get("Host"),
		OnPongReceived: alive,
		OnPingReceived: func(ctx context.Context, payload []byte) bool { alive(ctx, payload); return true },
	}
	for name := range bytes.FieldsFuncSeq([]byte(r.Header.Get("Sec-WebSocket-Protocol")), func(r rune) bool { return r == ',' || r == ' ' }) {
		options.Subprotocols = append(options.Subprotocols, string(name))
	}
	socket, resp, err := websocket.Dial(ctx, r.URL, options)
	if err != nil {
		if resp != nil && resp.StatusCode != http.StatusSwitchingProtocols &&
			(resp.StatusCode >= http.StatusMultipleChoices || resp.Header.Get("Retry-After") != "") {
			return origin.NewStatusError(resp)
		}
		return err
	}
	socket.SetReadLimit(-1) // read skips a large message, where the library would disconnect
	c.socket = socket
	// One watcher for the connection costs less than a context for each read.
	context.AfterFunc(ctx, func() { socket.CloseNow() })
	return nil
}

// repeat calls do at an interval, until it fails. The reader finds out why.
func (c *connection) repeat(ctx context.Context, every time.Duration, do func() error) {
	c.running.Go(func() {
		for tick := time.Tick(every); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
				if do() != nil {
					return
				}
			}
		}
	})
}

// ping keeps a quiet origin from looking dead. A missing pong is left to the idle timeout.
func (c *connection) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.request.IdleTimeout/3)
	defer cancel()
	if err := c.socket.Ping(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

func (c *connection) receive() (sse.Event, error) {
	c.idle.Reset(c.request.IdleTimeout)
	defer c.idle.Stop() // a slow commit is not the origin's silence
	m, err := c.read()
	if err != nil {
		return m, cmp.Or(context.Cause(c.ctx), err)
	}
	return m, nil
}

func (c *connection) read() (sse.Event, error) {
	const keepBuffer = 64 << 10
	kind, frames, err := c.socket.Reader(context.Background())
	if err != nil {
		return sse.Event{}, err
	}
	body := progressReader{frames, c}
	defer func() {
		if c.buffer.Reset(); c.buffer.Cap() > keepBuffer {
			c.buffer = bytes.Buffer{}
		}
	}()
	if _, err := c.buffer.ReadFrom(io.LimitReader(body, int64(c.request.MaxMessage)+1)); err != nil {
		return sse.Event{}, err
	}
	if c.buffer.Len() > c.request.MaxMessage {
		_, err := io.Copy(io.Discard, body)
		return origin.Oversize(), err
	}
	m := origin.Unpack(sse.Event{Data: bytes.Clone(c.buffer.Bytes())}, c.request.MaxMessage)
	// JSON with stray Latin-1 is still worth publishing.
	if kind == websocket.MessageBinary && !utf8.Valid(m.Data) && !json.Valid(m.Data) {
		return origin.Lost(fmt.Sprintf("a binary message of %d bytes is not UTF-8 text", len(m.Data))), nil
	}
	return m, nil
}

// A progressReader restarts the idle timeout while a large message arrives.
type progressReader struct {
	io.Reader
	c *connection
}

func (r progressReader) Read(p []byte) (int, error) {
	const step = 4 << 10 // the library returns only when it has filled p
	n, err := r.Reader.Read(p[:min(len(p), step)])
	if n == step {
		r.c.idle.Reset(r.c.request.IdleTimeout)
	}
	return n, err
}

func (*connection) Place() string { return "" }

func (c *connection) Close() {
	c.cancel(nil)
	c.running.Wait()
	c.idle.Stop()
}
