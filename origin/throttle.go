package origin

import (
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"
)

// maxRetryAfter is the longest Retry-After that is obeyed.
const maxRetryAfter = time.Hour

// A Throttle knows until when the servers of a feed have asked not to be called, with Retry-After.
// All pulls of the feed obey it, with any status, also that of a WebSocket handshake. Open streams stay
// open, and polls are down meanwhile. For a template, the Retry-After of a successful response delays only
// that topic. The zero value knows of none.
type Throttle struct {
	// Extended is called when a server has asked for a longer wait. It must not block; can be nil.
	Extended func()

	mu    sync.Mutex
	until map[string]time.Time // by scheme, host and port
}

// Waits returns the ends of the waits that are not over, by server.
func (t *Throttle) Waits() map[string]time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.until, func(_ string, until time.Time) bool { return !until.After(time.Now()) })
	return maps.Clone(t.until)
}

// Merge adds the Waits of another process, and reports whether any ends later than those known.
func (t *Throttle) Merge(waits map[string]time.Time) (extended bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for server, until := range waits {
		if until.After(later(now, t.until[server])) {
			if t.until == nil {
				t.until = map[string]time.Time{}
			}
			t.until[server], extended = now.Add(min(until.Sub(now), maxRetryAfter)), true
		}
	}
	return extended
}

// left returns how long the server of an address must still not be called.
func (t *Throttle) left(address string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.until) == 0 {
		return 0
	}
	return max(time.Until(t.until[serverOf(address)]), 0)
}

func serverOf(address string) string {
	if u, err := url.Parse(address); err == nil && address != "" {
		return originOf(u)
	}
	return ""
}

var errThrottled = errors.New("the origin has asked the feed to wait, with Retry-After")

// retryAfter returns how long an answer asks to wait, an hour at most. That can be a number of seconds or a time (RFC 9110,
// section 10.2.3).
func retryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds >= 0 { // some servers send a fraction
		return time.Duration(min(seconds, maxRetryAfter.Seconds()) * float64(time.Second))
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	return min(max(time.Until(at), 0), maxRetryAfter)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
