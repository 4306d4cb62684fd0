package story

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"freshet/cmd/freshet/config"
)

// A pickyOrigin counts the seconds, and treats each relay as a story says. Its paths begin with /sse, which
// replays, /ws, /poll or /login.
type pickyOrigin struct {
	t     testing.TB
	url   string
	began time.Time

	mu       sync.Mutex
	repeats  int                         // events from before the id that /sse sends again
	faults   map[string]http.HandlerFunc // by relay
	visits   []*visit
	overlaps []string // of two relays at one path
}

// A visit is one request.
type visit struct {
	relay, path string
	at          time.Time
	isServed    bool
	cut         context.CancelFunc // nil = it has ended
}

func newPickyOrigin(t testing.TB) *pickyOrigin {
	o := &pickyOrigin{t: t, began: time.Now(), faults: map[string]http.HandlerFunc{}}
	server := serverFor(t, "127.0.0.1:0", o)
	o.url = server.URL
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return o
}

// settings returns those of a feed whose topic is its transport, and whose home is r1 of three relays.
func (o *pickyOrigin) settings(transport string) string {
	address, more := o.url+"/"+transport, ""
	switch transport {
	case "ws":
		address = strings.Replace(address, "http", "ws", 1)
	case "poll":
		more = ", poll: 1s"
	}
	return fmt.Sprintf(`name: %s, url: %q, topic: %s, event_key: "{k}"%s`, ownedByR1(transport), address, transport, more)
}

// feeds configures feeds that tell the origin their relay's name.
func (o *pickyOrigin) feeds(settings ...string) func(*config.Config) {
	set := withFeeds(o.t, settings...)
	return func(c *config.Config) {
		set(c)
		c.Feeds = slices.Clone(c.Feeds)
		for i := range c.Feeds {
			c.Feeds[i].Headers = map[string]string{"Relay": c.Cluster.Name}
		}
	}
}

// treat ends the requests of some relays, and answers their next ones with a fault. With nil it serves them again.
func (o *pickyOrigin) treat(fault http.HandlerFunc, relays ...string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, relay := range relays {
		o.faults[relay] = fault
	}
	for _, v := range o.visits {
		if v.cut != nil && slices.Contains(relays, v.relay) {
			v.cut()
		}
	}
}

func answering(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

// streaming answers with a stream that has a text, and then ends or falls silent.
func streaming(text string, staysOpen bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, text)
		w.(http.Flusher).Flush()
		if staysOpen {
			<-r.Context().Done()
		}
	}
}

func (o *pickyOrigin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cut := context.WithCancel(r.Context())
	defer cut()
	v := &visit{relay: r.Header.Get("Relay"), path: r.URL.Path, at: time.Now(), cut: cut}
	fault, repeats := o.admit(v)
	defer o.dismiss(v)
	switch {
	case fault != nil:
		fault(w, r.WithContext(ctx))
	case v.path == "/login":
		io.WriteString(w, `{"token":"secret"}`)
	case v.path == "/poll":
		io.WriteString(w, countText(o.newest()))
	case v.path == "/ws":
		socket, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer socket.CloseNow()
		go func() {
			defer cut()
			for err := error(nil); err == nil; {
				_, _, err = socket.Read(ctx)
			}
		}()
		o.count(ctx, o.newest(), func(n int) { socket.Write(ctx, websocket.MessageText, []byte(countText(n))) })
	default:
		streaming("", false)(w, r)
		after, _ := strconv.Atoi(r.Header.Get("Last-Event-ID"))
		o.count(ctx, max(after-repeats, 0), func(n int) {
			fmt.Fprintf(w, "id: %d\ndata: %s\n\n", n, countText(n))
			w.(http.Flusher).Flush()
		})
	}
}

func (o *pickyOrigin) admit(v *visit) (fault http.HandlerFunc, repeats int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	v.isServed = o.faults[v.relay] == nil
	o.visits = append(o.visits, v)
	return o.faults[v.relay], o.repeats
}

// dismiss notes the other relays that have come during a visit, and not just as it ended.
func (o *pickyOrigin) dismiss(v *visit) {
	o.mu.Lock()
	defer o.mu.Unlock()
	v.cut = nil
	for _, other := range o.visits[slices.Index(o.visits, v):] {
		if other.path == v.path && other.relay != v.relay && time.Since(other.at) > 100*time.Millisecond {
			o.overlaps = append(o.overlaps, fmt.Sprint(v.relay, " and ", other.relay, " at ", v.path))
		}
	}
}

func (o *pickyOrigin) newest() int { return int(time.Since(o.began) / time.Second) }

func countText(n int) string { return fmt.Sprintf(`{"k":"a","n":%d}`, n) }

func (o *pickyOrigin) count(ctx context.Context, after int, send func(n int)) {
	for n := after + 1; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(o.began.Add(time.Duration(n) * time.Second))):
			send(n)
		}
	}
}

// visitsSince lists the requests for a path by some relays.
func (o *pickyOrigin) visitsSince(since time.Time, path string, relays ...string) (list []visit) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, v := range o.visits {
		if !v.at.Before(since) && v.path == path && slices.Contains(relays, v.relay) {
			list = append(list, *v)
		}
	}
	return list
}

// reader returns the relay that was last served at a path.
func (o *pickyOrigin) reader(path string) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, v := range slices.Backward(o.visits) {
		if v.path == path && v.isServed {
			return v.relay
		}
	}
	return ""
}

func (o *pickyOrigin) wantNoOverlaps() {
	o.t.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.overlaps) > 0 {
		o.t.Errorf("two relays have read at once: %q", o.overlaps)
	}
}
