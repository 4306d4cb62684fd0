//go:build linux

package crowd

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	receiveWindow = 6 << 20  // as Chromium's for a stream
	frameBytes    = 16 << 10 // that every peer accepts (RFC 9113 4.2)
	headerBytes   = 64 << 10 // of a response
)

// An http2Conn has one stream at a time, and is the body of that stream's response. It handles frames
// only while its caller waits for them.
type http2Conn struct {
	conn   io.Writer
	framer *http2.Framer // writes to out
	out    bytes.Buffer

	stream   uint32
	response *http.Response // nil = its header has not come
	unread   []byte         // of the last DATA frame
	hasEnded bool
	consumed uint32 // of the windows
}

func newHTTP2Conn(conn io.ReadWriter) *http2Conn {
	c := &http2Conn{conn: conn}
	c.framer = http2.NewFramer(&c.out, conn)
	c.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	c.framer.MaxHeaderListSize = headerBytes
	c.framer.SetMaxReadFrameSize(frameBytes)
	c.framer.SetReuseFrames()
	c.out.WriteString(http2.ClientPreface)
	// Here and below, valid frames cannot fail in a buffer.
	_ = c.framer.WriteSettings(http2.Setting{ID: http2.SettingEnablePush}, http2.Setting{ID: http2.SettingInitialWindowSize, Val: receiveWindow})
	_ = c.framer.WriteWindowUpdate(0, receiveWindow)
	return c
}

// send makes a request without a body. The previous response must have been read to its end.
func (c *http2Conn) send(request *http.Request) (*http.Response, error) {
	c.stream = (c.stream + 1) | 1
	c.response, c.hasEnded = nil, false
	block := encodeHeader(request)
	fragment := block.Next(frameBytes)
	_ = c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: c.stream, BlockFragment: fragment, EndStream: true, EndHeaders: block.Len() == 0})
	for block.Len() > 0 {
		fragment = block.Next(frameBytes)
		_ = c.framer.WriteContinuation(c.stream, block.Len() == 0, fragment)
	}
	for c.response == nil {
		if err := c.step(); err != nil {
			return nil, err
		}
	}
	return c.response, nil
}

// encodeHeader uses no dynamic table, so a connection needs no encoder.
func encodeHeader(request *http.Request) *bytes.Buffer {
	block := new(bytes.Buffer)
	encoder := hpack.NewEncoder(block)
	encoder.SetMaxDynamicTableSize(0)
	add := func(name, value string) { _ = encoder.WriteField(hpack.HeaderField{Name: name, Value: value}) }
	add(":method", request.Method)
	add(":scheme", request.URL.Scheme)
	add(":authority", request.URL.Host)
	add(":path", request.URL.RequestURI())
	add("user-agent", "Go-http-client/2.0") // some firewalls refuse a request without one
	for name := range request.Header {
		add(strings.ToLower(name), request.Header.Get(name))
	}
	return block
}

func (c *http2Conn) Read(p []byte) (int, error) {
	for len(c.unread) == 0 {
		if c.hasEnded {
			return 0, io.EOF
		}
		if err := c.step(); err != nil {
			return 0, err
		}
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// step sends what is pending, and handles one frame.
func (c *http2Conn) step() error {
	if _, err := c.out.WriteTo(c.conn); err != nil {
		return err
	}
	frame, err := c.framer.ReadFrame()
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	} else if err != nil {
		return err
	}
	if id := frame.Header().StreamID; id != 0 && id != c.stream {
		return nil
	}
	switch f := frame.(type) {
	case *http2.DataFrame:
		c.takeData(f)
	case *http2.MetaHeadersFrame:
		c.takeHeader(f)
	case *http2.SettingsFrame:
		if !f.IsAck() {
			return c.framer.WriteSettingsAck()
		}
	case *http2.PingFrame:
		if !f.IsAck() {
			return c.framer.WritePing(true, f.Data)
		}
	case *http2.RSTStreamFrame:
		return fmt.Errorf("the server reset the stream: %v", f.ErrCode)
	case *http2.GoAwayFrame:
		if f.LastStreamID < c.stream {
			return fmt.Errorf("the server sent GOAWAY: %v", f.ErrCode)
		}
	}
	return nil
}

func (c *http2Conn) takeData(f *http2.DataFrame) {
	c.unread, c.hasEnded = f.Data(), f.StreamEnded()
	c.consumed += f.Length
	if c.consumed >= receiveWindow/2 {
		_ = c.framer.WriteWindowUpdate(0, c.consumed)
		_ = c.framer.WriteWindowUpdate(c.stream, c.consumed)
		c.consumed = 0
	}
}

// takeHeader ignores informational responses and trailers.
func (c *http2Conn) takeHeader(f *http2.MetaHeadersFrame) {
	c.hasEnded = f.StreamEnded()
	status, _ := strconv.Atoi(f.PseudoValue("status"))
	if status < http.StatusOK {
		return
	}
	c.response = &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(c)}
	for _, field := range f.RegularFields() {
		c.response.Header.Add(field.Name, field.Value)
	}
}
