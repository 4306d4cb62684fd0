package feeds

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// A scoreboard is an SSE origin with habits. Its event n is due after n intervals, so it needs no goroutine.
// The zero habits are those of an origin without history, which ignores Last-Event-ID.
type scoreboard struct {
	interval      time.Duration      // 0 = a second
	id            func(n int) string // nil = events have no ids
	perConnection bool               // each connection numbers its events from 1
	history       int                // events that it can replay
	parameter     string             // that carries the id in place of the header
	repeatsAll    bool               // it begins each connection with its history
	onUnknown     string             // "", "gap", "empty", "untyped", "retry", "wait", a status, or a response header
	retryAfter    string             // with that status
	confirms      bool               // any id, in its response's header
	lifetime      time.Duration      // of a stream; 0 = unlimited
	sendsValues   bool               // to a connection that does not resume
	heartbeat     time.Duration
	loading       time.Duration // from the header to the replay or the values
	hold          time.Duration // a long poll: it ends after events, or after this long
	buffer        int           // bytes
	holdsHeader   bool          // until the first bytes leave the buffer, if there is one
	compresses    bool          // without flushing, if the client accepts gzip

	began      time.Time
	isDown     atomic.Bool
	open, most atomic.Int32 // connections
}

const matches = 5

func counting(n int) string { return strconv.Itoa(n) }

func timestamps(n int) string { return strconv.Itoa(1798000000000 + 731*n) }

func hashes(n int) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(counting(n))))[:16] }

// start gives the origin a past, unless it runs already.
func (b *scoreboard) start() http.RoundTripper {
	const past = 10_000
	if b.began.IsZero() {
		b.interval = cmp.Or(b.interval, time.Second)
		b.began = time.Now().Add(-past*b.interval - b.interval/3)
	}
	return inProcess{b}
}

func (b *scoreboard) newest() int { return int(time.Since(b.began) / b.interval) }

// find returns the number of an event in the history.
func (b *scoreboard) find(id string) (n int, ok bool) {
	for n := b.newest(); n >= b.newest()-b.history && b.history > 0; n-- {
		if b.id(n) == id {
			return n, true
		}
	}
	return b.newest(), false
}

func (b *scoreboard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.most.Store(max(b.most.Load(), b.open.Add(1)))
	defer b.open.Add(-1)
	if b.isDown.Load() {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	after := r.Header.Get("Last-Event-ID")
	if b.parameter != "" {
		after = r.URL.Query().Get(b.parameter)
	}
	sent, isKnown := b.find(after)
	if b.confirms && after != "" {
		w.Header().Set("Last-Event-ID", after)
	}
	if after != "" && !isKnown && !b.objectTo(w) {
		return
	}
	if n, _ := strconv.Atoi(after); b.onUnknown == "wait" && !isKnown {
		sent = max(sent, n)
	}
	if b.repeatsAll {
		sent = b.newest() - b.history
	}
	out := b.encoder(w, r)
	if b.hold > 0 {
		out = retryAdviser{out}
	} else if !b.holdsHeader {
		w.WriteHeader(http.StatusOK)
	}
	time.Sleep(b.loading)
	if b.sendsValues && !isKnown {
		for n := sent - matches + 1; n <= sent; n++ {
			io.WriteString(out, scoreOf(n))
		}
		fmt.Fprintf(out, "id: %s\n\n", b.id(sent))
	}
	b.stream(out, r, sent)
}

// objectTo responds to an unknown id, and reports whether a stream follows.
func (b *scoreboard) objectTo(w http.ResponseWriter) bool {
	status, _ := strconv.Atoi(b.onUnknown)
	switch {
	case status != 0:
		if b.retryAfter != "" {
			w.Header().Set("Retry-After", b.retryAfter)
		}
		w.WriteHeader(status)
	case b.onUnknown == "untyped":
		w.Header().Del("Content-Type")
	case b.onUnknown == "retry":
		io.WriteString(w, "retry: 500\n\n")
	case b.onUnknown == "gap":
		io.WriteString(w, "event: freshet.gap\ndata: {}\n\n")
		return true
	case strings.HasSuffix(b.onUnknown, "Last-Event-ID"):
		w.Header().Set(b.onUnknown, "earliest")
		return true
	}
	return b.onUnknown == "" || b.onUnknown == "wait"
}

func (b *scoreboard) encoder(w http.ResponseWriter, r *http.Request) io.Writer {
	switch {
	case b.compresses && strings.Contains(r.Header.Get("Accept-Encoding"), "gzip"):
		w.Header().Set("Content-Encoding", "gzip")
		return gzip.NewWriter(w)
	case b.buffer > 0:
		return bufio.NewWriterSize(w, b.buffer)
	}
	return w
}

func scoreOf(n int) string {
	return fmt.Sprintf("data: {\"match\":%d,\"minute\":%d,\"play\":%q}\n\n", n%matches, n, hashes(n))
}

func (b *scoreboard) stream(out io.Writer, r *http.Request, sent int) {
	var heartbeats, timeout <-chan time.Time
	if b.heartbeat > 0 {
		heartbeats = time.Tick(b.heartbeat)
	}
	if limit := cmp.Or(b.hold, b.lifetime); limit > 0 {
		timeout = time.After(limit)
	}
	for first := sent; !b.isDown.Load(); {
		for sent < b.newest() {
			sent++
			text := scoreOf(sent)
			if b.perConnection {
				text = "id: " + counting(sent-first) + "\n" + text
			} else if b.id != nil {
				text = "id: " + b.id(sent) + "\n" + text
			}
			if _, err := io.WriteString(out, text); err != nil || b.hold > 0 {
				return
			}
		}
		select {
		case <-time.After(time.Until(b.began.Add(time.Duration(min(sent, b.newest())+1) * b.interval))):
		case <-heartbeats:
			io.WriteString(out, ":\n")
		case <-timeout:
			return
		case <-r.Context().Done():
			return
		}
	}
}

// A retryAdviser sends the retry that the manual advises for a long poll with each event.
type retryAdviser struct{ out io.Writer }

func (a retryAdviser) Write(p []byte) (int, error) {
	_, err := fmt.Fprintf(a.out, "retry: 100\n%s", p)
	return len(p), err
}
