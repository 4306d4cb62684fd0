package origin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"freshet/origin/internal/login"
)

// A caller makes the requests of a pull. It has all that a Transport can reach through a Request, and
// no way back to the pull. So the pull can go on with its KeyPlan while a request waits.
type caller struct {
	// Static after construction.
	source  *Source
	topic   string
	session *login.Session // nil = the feed has no Login

	// What the next request asks for.
	url    string // with its placeholders
	cursor string
	keys   []string

	client *http.Client // of the attempt; nil = there is none

	last     Request   // the last connection or poll
	advised  time.Time // the end of a successful response's Retry-After
	extended bool      // the Throttle has a longer wait than the pull has saved
}

// request returns the Request for a connection or a poll, with the cursor, the keys and the login's values.
func (c *caller) request(ctx context.Context) (_ Request, err error) {
	s := c.source
	r := s.request(c.withKeys(c.url), c.topic, c.cursor)
	r.Transformed, r.caller, r.Client = s.Transform != nil, c, cmp.Or(c.client, r.Client)
	if s.ResumeParameter != "" && r.After != "" {
		r.URL = withParameter(r.URL, s.ResumeParameter, r.After)
	}
	c.last, err = r.authorize(ctx, c.session.Connect)
	return c.last, err
}

// withKeys replaces {keys} in a poll's URL. Viewers choose the keys, so all but unreserved characters
// are percent-encoded.
func (c *caller) withKeys(address string) string {
	if c.source.KeyPlan == nil {
		return address
	}
	encoded := make([]string, len(c.keys))
	for i, key := range c.keys {
		encoded[i] = login.EscapeURL(key)
	}
	return strings.ReplaceAll(address, "{keys}", strings.Join(encoded, ","))
}

func (c *caller) dial(ctx context.Context) (Reader, error) {
	r, err := c.request(ctx)
	if err != nil {
		return nil, err
	}
	return c.source.transport.Dial(ctx, r)
}

// heed takes the Retry-After of a successful response. In a template it is taken for advice about the
// one topic: otherwise, each poll would hold up all others.
func (c *caller) heed(wait time.Duration) {
	c.advised = time.Now().Add(wait)
	if c.source.Template == "" {
		c.hold(c.advised)
	}
}

// failed takes the Retry-After of an attempt that has failed.
func (c *caller) failed(err error) {
	var asked interface{ RetryAfter() time.Duration }
	if errors.As(err, &asked) {
		c.advised = later(c.advised, time.Now().Add(asked.RetryAfter()))
	}
	c.hold(c.advised)
	c.advised = time.Time{}
}

// hold makes the feed wait before it calls the server of the URL in use.
func (c *caller) hold(until time.Time) {
	t := c.source.Throttle
	if !until.After(time.Now()) || !t.Merge(map[string]time.Time{serverOf(c.url): until}) {
		return
	}
	if t.Extended != nil {
		t.Extended()
	}
	c.extended = true
}

// fetch waits for its turn and the response, for left at most. It returns at most one byte more than room.
func (c *caller) fetch(ctx context.Context, target string, own bool, left time.Duration, room int) (body []byte, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, left, errFetchBacklog)
	defer cancel()
	if wait := c.source.Throttle.left(c.url); wait > 0 && (wait > left || sleep(ctx, wait) != nil) {
		return nil, errThrottled
	}
	if c.source.fetchLimiter.Wait(ctx) != nil {
		return nil, errFetchBacklog
	}
	body, err = c.fetchWithLogin(ctx, target, own, room)
	if err != nil && context.Cause(ctx) == errFetchBacklog {
		return nil, errFetchBacklog
	}
	return body, err
}

// fetchWithLogin makes the request. If a reused login is refused, it tries once more with a new one.
func (c *caller) fetchWithLogin(ctx context.Context, target string, own bool, room int) (body []byte, err error) {
	r, err := c.fetchRequest(ctx, target, own)
	if err != nil {
		return nil, err
	}
	body, _, err = downloadInTime(ctx, r, room)
	if err == nil {
		err = c.source.failure(trimBody(body))
	}
	if r.retries(err) {
		return c.fetchWithLogin(ctx, target, own, room)
	}
	return body, err
}

// fetchRequest returns the Request for a fetch. It may have to log in.
func (c *caller) fetchRequest(ctx context.Context, target string, own bool) (r Request, err error) {
	r = c.source.request("", c.topic, "") // without the target, in which no placeholder may be replaced
	r.Client = cmp.Or(c.client, r.Client)
	if !own {
		r.Header = http.Header{"User-Agent": {"freshet"}}
	} else if r, err = r.authorize(ctx, c.session.Authorize); err != nil {
		return r, err
	}
	r.URL, r.IdleTimeout = target, min(r.IdleTimeout, fetchTimeout)
	r.Header.Del("Sec-WebSocket-Protocol")
	return r, nil
}

// downloadInTime is download with an error that names the timeout.
func downloadInTime(ctx context.Context, r Request, limit int) (body []byte, header http.Header, err error) {
	began := time.Now()
	body, header, err = download(ctx, r, limit)
	if err != nil && time.Since(began) >= r.IdleTimeout {
		return nil, nil, fmt.Errorf("the response was not complete within %v", r.IdleTimeout)
	}
	return body, header, err
}
