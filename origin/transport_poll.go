package origin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"freshet/origin/internal/transcode"
	"freshet/origin/sse"
)

// HTTPPoll is the Transport for a URL whose response lists the whole state. Requests never overlap,
// and are conditional if the origin sends an ETag. The Source needs a Store.
type HTTPPoll struct {
	// Interval is the time from the start of one request to the start of the next.
	Interval time.Duration
}

// Capabilities implements Transport.
func (t HTTPPoll) Capabilities() Capabilities { return Capabilities{Poll: t.Interval} }

// Dial implements Transport. It makes the first request.
func (t HTTPPoll) Dial(ctx context.Context, r Request) (Reader, error) {
	p := &poller{request: r, interval: t.Interval}
	if err := p.fetch(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

type poller struct {
	request  Request
	interval time.Duration

	due      time.Time   // of the next request
	response []sse.Event // the newest body; empty before the first
	size     int         // bytes that the last request brought
	returned bool        // Next has returned the response that Dial fetched

	tag, tagged string // the ETag of response, and the URL that it is for

	pages pageTrail // of response

	firstLinks, lastLinks []string // the Link headers of its first page, and of the last that was read
}

// Next returns the previous body again after a 304, since the topics may have lost state meanwhile.
func (p *poller) Next(ctx context.Context) ([]sse.Event, error) {
	if p.returned {
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(time.Until(p.due)):
		}
		if p.request.throttled() {
			return nil, errThrottled
		}
		if err := p.renew(ctx); err != nil {
			return nil, err
		}
		if err := p.fetch(ctx); err != nil {
			return nil, err
		}
	}
	p.returned = true
	p.lastLinks = p.firstLinks
	p.pages = pageTrail{first: p.request.URL, maxBytes: p.request.MaxMessage}
	for _, m := range p.response {
		p.pages.bytes += len(m.Data)
	}
	return p.response, nil
}

func (p *poller) fetch(ctx context.Context) error {
	p.due, p.size = time.Now().Add(p.interval), 0
	body, header, err := p.get(ctx, "", p.request.MaxMessage)
	if status, ok := errors.AsType[*StatusError](err); ok && (status.Status == http.StatusNotModified || status.Status == http.StatusNoContent) {
		p.postpone(status.after)
		isSameBody := status.Status == http.StatusNotModified && p.tag != "" && p.tagged == p.request.URL
		if !isSameBody && p.request.listsChanges() { // repeating them would revive keys that have expired
			p.response, p.tag = nil, ""
		}
		return nil
	}
	switch p.size = len(body); {
	case err != nil:
		return err
	case p.size > p.request.MaxMessage:
		p.response = []sse.Event{Oversize()}
		return nil
	}
	if body = trimBody(body); !p.request.Transformed && !json.Valid(body) {
		return notStreamError("the response to a poll is not one JSON value")
	}
	p.response, p.tag, p.tagged = []sse.Event{{Data: body}}, header.Get("ETag"), p.request.URL
	p.firstLinks = header["Link"]
	return nil
}

// listsChanges reports whether a poll's response may have only what has changed.
func (r Request) listsChanges() bool { return r.caller != nil && r.caller.source.Updates != "" }

func trimBody(body []byte) []byte { return bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff"))) }

// get requests a further page, or with "" the first. It returns at most one byte more than limit. If a
// reused login is refused, it tries once more with a new one.
func (p *poller) get(ctx context.Context, page string, limit int) (body []byte, header http.Header, err error) {
	r := p.request
	r.URL, r.Header = cmp.Or(page, r.URL), r.Header.Clone()
	if page == "" && p.tag != "" && p.tagged == r.URL {
		r.Header.Set("If-None-Match", p.tag)
	}
	body, header, err = download(ctx, r, limit)
	if r.retries(err) {
		if err := p.renew(ctx); err != nil {
			return nil, nil, err
		}
		return p.get(ctx, page, limit)
	}
	p.postpone(retryAfter(header))
	return body, header, err
}

// download returns at most one byte more than limit of a response. It changes r.Header.
func download(ctx context.Context, r Request, limit int) (body []byte, header http.Header, err error) {
	r.Header.Set("Accept", cmp.Or(r.Header.Get("Accept"), acceptJSON))
	// The timeout covers the whole response: one that trickles would hold up all that follows.
	ctx, cancel := context.WithTimeout(ctx, r.IdleTimeout)
	defer cancel()
	c, err := openHTTP(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	defer c.Close()
	text := transcode.NewReader(c, c.header.Get("Content-Type"))
	body, err = io.ReadAll(io.LimitReader(text, int64(limit)+1))
	return body, c.header, err
}

// renew gives the request the current cursor, keys and login.
func (p *poller) renew(ctx context.Context) error {
	if p.request.caller == nil {
		return nil
	}
	r, err := p.request.caller.request(ctx)
	if err == nil {
		p.request = r
	}
	return err
}

// Page is the PageFunc of the response that Next has returned.
func (p *poller) Page(ctx context.Context, base, link string) (address string, body []byte, err error) {
	return p.pages.follow(base, link, func(address string, limit int) ([]byte, error) {
		body, header, err := p.get(ctx, address, limit)
		p.lastLinks = header["Link"]
		return body, err
	})
}

func (p *poller) lacksNextPage() bool { return p.pages.lacksNext(http.Header{"Link": p.lastLinks}) }

// postpone obeys the Retry-After of a successful response.
func (p *poller) postpone(wait time.Duration) {
	p.request.heed(wait)
	p.due = later(p.due, time.Now().Add(wait))
}

func (p *poller) received() int { return p.size }

func (*poller) Place() string { return "" }

func (*poller) Close() {}
