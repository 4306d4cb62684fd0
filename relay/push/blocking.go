package push

import (
	"context"
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/relay/internal/duplex"
	"freshet/relay/internal/fanout"
)

// Blocking is the engine for requests that another server brings, such as one under httptest: Take returns when the stream is over,
// because the other server ends it with its handler.
type Blocking struct {
	heartbeat, stall time.Duration
	stopped          chan struct{}
}

// NewBlocking returns an engine that sends a heartbeat after a silence of that length, and ends a stream whose client takes nothing
// for stall.
func NewBlocking(heartbeat, stall time.Duration) *Blocking {
	return &Blocking{heartbeat, stall, make(chan struct{})}
}

// NewFanout returns a Fanout that holds nothing back.
func (b *Blocking) NewFanout(time.Duration) Fanout { return new(Wakers) }

// chunk is how much a body is asked for at once, in bytes.
const chunk = 32 << 10

// Take writes the stream.
func (b *Blocking) Take(w http.ResponseWriter, r *http.Request, body Body, fanouts ...Fanout) error {
	awake := &filteredSignal{Signal: make(Signal, 1)}
	awake.filter.Store(fanout.FilterOf(body))
	for _, f := range fanouts {
		defer f.(*Wakers).Add(awake)()
	}
	var out transport = responseTransport{w, http.NewResponseController(w)}
	var upgraded *upgradedConn
	gone := r.Context().Done()
	if d, ok := body.(duplex.Body); ok {
		var err error
		if upgraded, err = upgrade(w, r, d); err != nil {
			return err
		}
		defer upgraded.close()
		d.Attach(awake)
		out, gone = upgraded, nil // the end of the input tells
	} else {
		w.WriteHeader(http.StatusOK)
	}
	body.Start(0)

	silence := time.NewTimer(b.heartbeat)
	defer silence.Stop()
	write := func(p []byte) error {
		silence.Reset(b.heartbeat)
		_ = out.SetWriteDeadline(time.Now().Add(b.stall))
		_, err := out.Write(p)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return ErrStalled
		}
		return err
	}
	for {
		p, end := body.Next(chunk)
		var err error
		switch {
		case len(p) > 0:
			err = write(p)
			var input []byte
			select {
			case input = <-upgraded.readable(): // a client that is always behind must be heard, too
			default:
			}
			upgraded.receive(input, awake)
		case end:
		default:
			if err = out.Flush(); err != nil {
				break
			}
			select {
			case <-awake.Signal:
				upgraded.receive(nil, awake)
			case input, open := <-upgraded.readable():
				if upgraded.receive(input, awake); !open {
					err = ErrGone
				}
			case <-silence.C:
				err = write(body.Heartbeat(chunk))
			case <-gone:
				err = ErrGone
			case <-b.stopped:
				err = ErrShutdown
			}
		}
		if err != nil || end {
			aborts := WantsAbort(body)
			body.Close(err)
			if aborts {
				abort(out)
			}
			return nil
		}
	}
}

// abort makes the server's next write fail, so that it cannot complete the response. Unlike a panic with
// http.ErrAbortHandler, that lets the handler finish.
func abort(out transport) {
	_ = out.Flush()
	_ = out.SetWriteDeadline(time.Unix(1, 0))
}

// Postpone has the answer wait in its handler.
func (b *Blocking) Postpone(http.ResponseWriter, *http.Request) (resume func(answer func()), wait func()) {
	return WaitInHandler()
}

// Run ends the streams when ctx ends.
func (b *Blocking) Run(ctx context.Context) error {
	<-ctx.Done()
	close(b.stopped)
	return nil
}

// The other server has limits and metrics of its own.

func (b *Blocking) SetAddressShare(float64)          {}
func (b *Blocking) Leave()                           {}
func (b *Blocking) Slowest(int) []Slow               { return nil }
func (b *Blocking) Refused() Refused                 { return Refused{} }
func (b *Blocking) Describe(chan<- *prometheus.Desc) {}
func (b *Blocking) Collect(chan<- prometheus.Metric) {}
