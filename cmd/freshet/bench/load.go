//go:build linux

package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"
)

// A Load says how many subscribers and events there are, and for how long. For a field that is zero, Default has the
// value.
type Load struct {
	URL        string // of the relay; https means TLS
	PublishURL string // of the relay to publish to; "": URL
	Protocol   string // h1, h2 (over TLS), h2c, h3 or ws; "": h1, or with https h2
	Insecure   bool   // accept any certificate
	Token      string // bearer token for publishing

	Connections int
	Streams     int     // subscribers on each connection; with h1 only 1
	Topics      int     // stream i subscribes to topic i modulo Topics
	Together    bool    // each stream subscribes to all topics
	Rate        float64 // events a second, all topics together
	Burst       int     // how many events a topic gets at once
	Size        int     // bytes of an event's data, at least 32
	Keys        int     // how many keys the events of a topic have, in turn; 0 = none
	Every       string  // the pace of the streams, such as 1s; "" = none. Events that the relay skips for a newer one of the same key count as delivered
	Segment     string  // the length of the segments that the subscribers follow, such as 10s; "" = they read one stream

	watch     watchlist
	mirroring mirroring

	Idle     time.Duration // how long the streams are open before the first event
	Warmup   time.Duration // how long to publish before the measurement
	Duration time.Duration // of the measurement
	Replay   int           // if not 0, publish so many events first, and then measure their replay
	Gzip     bool          // subscribe to compressed streams
	Pair     bool          // compress every other stream, and compare the two kinds; there are two topics then
	Login    string        // bearer token; with Pair, every other stream sends it instead of being compressed, and reads a topic below "private/"
	Beside   bool          // also measure one subscriber of another topic at the same time

	ServerPID int    // the relay's process, to report its CPU time and memory; 0 = do not report them
	AdminURL  string // the relay's admin listener, to report its heap; "" = do not report it

	Progress io.Writer // gets a line that is updated all the time; nil = none
}

// Default has the defaults of a Load.
var Default = Load{
	URL: "http://127.0.0.1:8080", Connections: 100, Streams: 1, Topics: 1, Rate: 20, Burst: 1, Size: 200,
	Warmup: time.Second, Duration: 10 * time.Second,
}

// mostTogether is how many topics a stream can have.
const mostTogether = 32

// Run's error wraps ErrIncomplete if a subscriber missed an event, or got one twice or out of order.
var ErrIncomplete = errors.New("not every subscriber got every event once and in order")

// Run subscribes, publishes and reports. With ErrIncomplete it also returns a Result.
func (l Load) Run(ctx context.Context) (*Result, error) {
	l = l.withDefaults()
	if err := l.check(); err != nil {
		return nil, err
	}
	r, err := newRun(ctx, l)
	if err != nil {
		return nil, err
	}
	defer r.close()
	switch {
	case l.Replay > 0:
		return r.replay(ctx)
	case l.Pair:
		return r.pair(ctx)
	}
	return r.live(ctx)
}

func (l Load) withDefaults() Load {
	l.URL = cmp.Or(l.URL, Default.URL)
	l.PublishURL = cmp.Or(l.PublishURL, l.URL)
	if l.Protocol == "" {
		l.Protocol = "h1"
		if strings.HasPrefix(l.URL, "https:") {
			l.Protocol = "h2"
		}
	}
	l.Connections = cmp.Or(l.Connections, Default.Connections)
	l.Streams = cmp.Or(l.Streams, Default.Streams)
	l.Topics = cmp.Or(l.Topics, Default.Topics)
	if l.Pair {
		l.Topics = streamKinds
	}
	l.Rate = cmp.Or(l.Rate, Default.Rate)
	l.Burst = cmp.Or(l.Burst, Default.Burst)
	l.Size = cmp.Or(l.Size, Default.Size)
	l.Warmup = cmp.Or(l.Warmup, Default.Warmup)
	l.Duration = cmp.Or(l.Duration, Default.Duration)
	if l.Progress == nil {
		l.Progress = io.Discard
	}
	return l
}

func (l Load) check() error {
	switch {
	case min(l.Connections, l.Streams, l.Topics, l.Burst) < 1:
		return errors.New("-connections, -streams, -topics and -burst must be at least 1")
	case !(l.Rate > 0 && l.Rate <= 1e6):
		return fmt.Errorf("-rate %g is not between 0 and 1000000 events a second", l.Rate)
	case l.Size < minEventSize || l.Size > 64<<10:
		return fmt.Errorf("-size %d is not between %d (a number and a time) and 65536 bytes", l.Size, minEventSize)
	case l.Replay < 0:
		return fmt.Errorf("-replay %d is negative", l.Replay)
	case l.Protocol == "h1" && l.Streams > 1:
		return errors.New("-streams: an HTTP/1.1 connection carries one stream; use more connections")
	case l.Protocol == "ws" && (l.Streams > 1 || l.Gzip || l.Pair || l.Together):
		return errors.New("-proto ws measures one uncompressed stream of one topic on each connection")
	case l.Segment != "" && (l.Protocol == "ws" || l.Pair):
		return errors.New("-segment excludes -proto ws and -pair")
	case l.Together && l.Topics > mostTogether:
		return fmt.Errorf("a stream has at most %d topics", mostTogether)
	case l.Pair && (l.Connections*l.Streams%2 != 0 || l.Gzip || l.Replay > 0):
		return errors.New("-pair needs an even number of streams, and excludes -gzip and -replay")
	}
	u, err := url.Parse(l.URL)
	protocols := map[string][]string{"http": {"h1", "h2c", "ws"}, "https": {"h1", "h2", "h3", "ws"}}
	if err != nil || u.Host == "" || protocols[u.Scheme] == nil {
		return fmt.Errorf("-url %q is not http://HOST:PORT or https://HOST:PORT", l.URL)
	}
	if !slices.Contains(protocols[u.Scheme], l.Protocol) {
		return fmt.Errorf("-proto %s: over %s it is one of %v", l.Protocol, u.Scheme, protocols[u.Scheme])
	}
	return nil
}
