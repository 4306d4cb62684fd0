//go:build linux

package bench

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// An http2Stream is a subscriber on an HTTP/2 connection. It has no goroutine, so there can be a million of them.
type http2Stream struct {
	subscriber
	window   window
	hasEnded bool
}

// readHTTP2 subscribes to all streams of connection i, and reads them.
func (r *run) readHTTP2(conn net.Conn, i int, answered func()) error {
	in, out := &timedReader{from: conn}, bufio.NewWriter(conn)
	framer := http2.NewFramer(out, bufio.NewReader(in))
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	framer.SetReuseFrames()
	io.WriteString(out, http2.ClientPreface) // an error comes again with Flush
	framer.WriteSettings(http2.Setting{ID: http2.SettingEnablePush}, http2.Setting{ID: http2.SettingInitialWindowSize, Val: widestWindow})
	framer.WriteWindowUpdate(0, widestWindow-initialWindow)
	var streams []http2Stream
	var window window // of the connection
	var ended int     // streams
	for unanswered := r.Streams; ; {
		if err := out.Flush(); err != nil {
			return err
		}
		frame, err := framer.ReadFrame()
		if err != nil {
			return err
		}
		switch f := frame.(type) {
		case *http2.DataFrame:
			k := int(f.StreamID-1) / 2
			if k >= len(streams) {
				return fmt.Errorf("DATA on stream %d, which was not opened", f.StreamID)
			}
			s := &streams[k]
			window.use(framer, 0, f.Length)
			if s.hasEnded {
				continue // a gzip stream's trailer
			}
			err := r.received(i, &s.subscriber, f.Data(), in.at)
			if err != nil && !errors.Is(err, errEnded) {
				return err
			}
			if err != nil || f.StreamEnded() {
				s.hasEnded = true
				r.resume(i, &s.subscriber)
				if ended++; ended == len(streams) {
					return nil
				}
				continue
			}
			s.window.use(framer, f.StreamID, f.Length)
		case *http2.MetaHeadersFrame:
			if status := f.PseudoValue("status"); status != "200" {
				return fmt.Errorf("the relay answered with status %s", status)
			}
			if unanswered--; unanswered == 0 {
				answered()
			}
		case *http2.SettingsFrame:
			if !f.IsAck() {
				framer.WriteSettingsAck()
			}
			if streams == nil {
				streams = r.writeRequests(framer, i)
			}
		case *http2.PingFrame:
			if !f.IsAck() {
				framer.WritePing(true, f.Data)
			}
		case *http2.RSTStreamFrame:
			return fmt.Errorf("the relay reset a stream: %v", f.ErrCode)
		case *http2.GoAwayFrame:
			if f.ErrCode != http2.ErrCodeNo { // otherwise the open streams go on
				return fmt.Errorf("the relay closes the connection: %v", f.ErrCode)
			}
		}
	}
}

// writeRequests subscribes to the streams of connection i.
func (r *run) writeRequests(framer *http2.Framer, i int) []http2Stream {
	streams := make([]http2Stream, r.Streams)
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	write := func(name, value string) { encoder.WriteField(hpack.HeaderField{Name: name, Value: value}) }
	for k := range streams {
		s, request := r.newSubscriber(i*r.Streams + k)
		streams[k].subscriber = *s
		block.Reset()
		write(":method", request.Method)
		write(":scheme", request.URL.Scheme)
		write(":authority", request.Host)
		write(":path", request.URL.RequestURI())
		for name, values := range request.Header {
			write(strings.ToLower(name), values[0])
		}
		framer.WriteHeaders(http2.HeadersFrameParam{StreamID: uint32(2*k + 1), BlockFragment: block.Bytes(), EndHeaders: true, EndStream: true})
	}
	return streams
}

const (
	widestWindow  = 1<<31 - 1 // RFC 9113, section 6.9.1: flow control must not hold the relay back
	initialWindow = 1<<16 - 1 // of a connection
)

// A window counts received bytes, and lets the relay send as many again before the window is empty.
type window uint32

func (w *window) use(framer *http2.Framer, stream, length uint32) {
	if *w += window(length); *w > widestWindow/2 {
		framer.WriteWindowUpdate(stream, uint32(*w))
		*w = 0
	}
}

// A timedReader notes the time of the last read.
type timedReader struct {
	from io.Reader
	at   time.Time
}

func (r *timedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.at = time.Now()
	return n, err
}
