package mirror

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"freshet/relay/internal/replication"
)

// The upstream never responds to a ping, and one frame takes 30 s to arrive.
func TestAConnectionLastsWhileBytesArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		u := newUpstream("http://upstream", Config{Dial: func(context.Context, string, string) (net.Conn, error) { return near, nil }})
		go func() {
			go io.Copy(io.Discard, far)
			time.Sleep(time.Millisecond) // for the request
			const status200, contentType = "\x88", "\x0f\x10"
			block := status200 + contentType + string(rune(len(replication.ContentType))) + replication.ContentType
			framer := http2.NewFramer(far, nil)
			_ = framer.WriteSettings()
			_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte(block), EndHeaders: true})
			_ = http2.NewFramer(trickle{far}, nil).WriteData(1, false, replication.Append(nil, replication.KindHeartbeat, []byte("x")))
		}()
		s, err := u.open(t.Context(), request{topic: "t"})
		if err != nil {
			t.Fatal(err)
		}
		defer s.close()
		if _, _, err := s.next(); err != nil {
			t.Fatal("while bytes arrived:", err)
		}
		last := time.Now()
		if _, _, err := s.next(); err == nil || time.Since(last) != 5*time.Second {
			t.Errorf("after %v of silence: %v; want an error after 5s", time.Since(last), err)
		}
	})
}

// A trickle writes a byte every two seconds.
type trickle struct{ io.Writer }

func (w trickle) Write(p []byte) (int, error) {
	for i := range p {
		time.Sleep(2 * time.Second)
		if _, err := w.Writer.Write(p[i : i+1]); err != nil {
			return i, err
		}
	}
	return len(p), nil
}
