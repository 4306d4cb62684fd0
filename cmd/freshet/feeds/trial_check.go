package feeds

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/feedcheck"
	"freshet/origin"
	"freshet/origin/sse"
)

// Check examines the origin of an SSE feed, as feedcheck.Run does. It uses only Feed, Topic and Environ.
// Secrets are redacted in the report and in the error.
func (t *Trial) Check(ctx context.Context, watch time.Duration) (feedcheck.Report, error) {
	return t.check(ctx, watch, nil)
}

// check uses the feed's own client unless it is given one.
func (t *Trial) check(ctx context.Context, watch time.Duration, client *http.Client) (feedcheck.Report, error) {
	source, _, err := newSource(t.Feed, nil)
	if err != nil {
		return nil, err
	}
	hidden := secretsOf(t.Feed, t.Environ)
	source.Redact, source.Client = hidden.inErrors(), cmp.Or(client, source.Client)
	source.Throttle = new(origin.Throttle)
	if t.Feed.SnapshotURL != "" {
		unused := &printer{trial: &Trial{}}
		source.Sink, source.Store = unused, unused
		if err := source.Check(); err != nil {
			return nil, errors.New(source.Describe(err))
		}
	}
	if err := t.checkTopic(source); err != nil {
		return nil, err
	}
	o := feedcheck.Origin{Feed: t.Feed}
	o.Items = func(messages []sse.Event) []sse.Event {
		items, _ := t.itemsOf(ctx, messages)
		return items
	}
	o.HasSnapshot = func(messages []sse.Event) bool {
		_, hasSnapshot := t.itemsOf(ctx, messages)
		return hasSnapshot
	}
	o.LoadSnapshot = func(ctx context.Context, url int) feedcheck.Snapshot { return t.loadSnapshot(ctx, source, url) }
	if source.Transform != nil {
		_, o.HasCursor = source.Transform.Uses()
	}
	o.Connect = func(ctx context.Context, url int, after string, read func(*http.Response)) error {
		return t.connectOnce(ctx, source, url, &probe{after: after, read: read})
	}
	report, err := feedcheck.Run(ctx, o, watch)
	redact := hidden.inEvents()
	for i := range report {
		report[i].Fact = redact(report[i].Fact)
		if source.Login != nil {
			report[i].Fact = source.Login.Redact(report[i].Fact)
		}
	}
	return report, err
}

// checkTopic returns an error if the feed is a template, and Topic is not one of its topics.
func (t *Trial) checkTopic(source *origin.Source) error {
	if source.Template != "" && (!sse.ValidTopic(t.Topic) || !strings.HasPrefix(t.Topic, source.Prefix)) {
		return fmt.Errorf("the feed is a template: name a topic with -topic %sNAME", source.Prefix)
	}
	return nil
}

// itemsOf passes messages through the feed's mapping or transform.
func (t *Trial) itemsOf(ctx context.Context, messages []sse.Event) (items []sse.Event, hasSnapshot bool) {
	var text []byte
	for _, m := range messages {
		m.ID = ""
		if longer, err := m.Append(text); err == nil {
			text = longer
		}
	}
	if len(text) == 0 {
		return nil, false
	}
	offline := Trial{Feed: t.Feed, Topic: t.Topic, Sample: bytes.NewReader(text), Dropped: func(string) {}}
	offline.Event = func(e sse.Event) { items = append(items, e) }
	offline.restated = func() { hasSnapshot = true }
	_ = offline.Run(ctx) // a sample that fails has no further items
	return items, hasSnapshot
}

// loadSnapshot redacts the items as itemsOf does, so that their keys can be compared.
func (t *Trial) loadSnapshot(ctx context.Context, source *origin.Source, url int) (s feedcheck.Snapshot) {
	source.Dropped = func(why error) {
		if s.Dropped++; s.Dropped == 1 {
			s.WhyDropped = source.Describe(why)
		}
	}
	var err error
	if s.Items, s.Header, s.Age, err = source.TrySnapshot(ctx, url); err != nil {
		s.Err = describedError{source.Describe(err), err}
	}
	out := printer{redact: secretsOf(t.Feed, nil).inEvents()}
	for i := range s.Items {
		s.Items[i] = out.redacted(s.Items[i])
	}
	return s
}

// connectOnce lets a Source prepare one request, so that it has the feed's URL, headers, login, TLS settings
// and redirects.
func (t *Trial) connectOnce(ctx context.Context, feed *origin.Source, url int, p *probe) error {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	p.stop = stop
	if t.Feed.Resume != config.NoResume {
		p.ResumeParameter = t.Feed.Resume
	}
	p.Format = origin.Format(t.Feed.Format)
	source := &origin.Source{
		Transport: p, Sink: &printer{trial: &Trial{}}, Health: func(_ string, err error) { stop(err) }, // a login has failed
		Header: feed.Header, Login: feed.Login, TLS: feed.TLS, Client: feed.Client, Redirects: feed.Redirects,
		Throttle: feed.Throttle,
	}
	var err error
	if feed.Template == "" {
		source.URLs, source.Topic = feed.URLs[url:url+1], "check"
		err = source.Run(running, origin.Place{})
	} else {
		source.Template, source.Prefix = feed.Template, feed.Prefix
		err = source.Follow(running, t.Topic, origin.Place{}, true, func() {})
	}
	if err = cmp.Or(err, context.Cause(running)); err == nil || errors.Is(err, errProbed) {
		return nil
	}
	return describedError{feed.Describe(err), err}
}

// A describedError has a redacted text.
type describedError struct {
	text  string
	cause error
}

func (e describedError) Error() string { return e.text }

func (e describedError) Unwrap() error { return e.cause }

var errProbed = errors.New("the response has been read")

// A probe is an origin.Transport that makes a feed's request, hands the response to read, and stops its
// Source.
type probe struct {
	origin.HTTPStream
	after string
	read  func(*http.Response)
	stop  context.CancelCauseFunc

	via      http.RoundTripper
	response *http.Response // the last one
	body     *watchedBody   // of response; nil = there is none
}

func (p *probe) Dial(ctx context.Context, r origin.Request) (origin.Reader, error) {
	client := *r.Client
	defer client.CloseIdleConnections()
	p.via = cmp.Or(client.Transport, http.DefaultTransport)
	client.Transport = p
	r.Client, r.After = &client, p.after
	r.IdleTimeout = 1<<63 - 1 // the check measures silence, and ctx bounds it
	reader, err := p.HTTPStream.Dial(ctx, r)
	switch {
	case err == nil:
		err = p.readResponse()
		reader.Close()
	case p.after != "" && p.body.isEmpty() && p.response.StatusCode == http.StatusOK: // a refusal needs no content type
		p.read(&http.Response{Header: p.response.Header, Body: http.NoBody})
		err = errProbed
	}
	p.stop(err)
	return nil, err
}

// readResponse relies on Dial to have read nothing of the body.
func (p *probe) readResponse() error {
	media := p.response.Header.Get("Content-Type")
	if p.Format != origin.FormatSSE && !strings.Contains(strings.ToLower(media), "text/event-stream") {
		return fmt.Errorf("the origin responded with content type %q, and only SSE feeds can be checked", media)
	}
	p.read(p.response)
	return errProbed
}

func (p *probe) RoundTrip(r *http.Request) (response *http.Response, err error) {
	response, err = p.via.RoundTrip(r)
	p.response, p.body = response, nil
	if err == nil {
		p.body = &watchedBody{ReadCloser: response.Body}
		response.Body = p.body
	}
	return response, err
}

func (p *probe) CloseIdleConnections() { (&http.Client{Transport: p.via}).CloseIdleConnections() }

// A watchedBody remembers what was read of it.
type watchedBody struct {
	io.ReadCloser
	hasBytes, hasEnded bool
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.hasBytes, b.hasEnded = b.hasBytes || n > 0, err == io.EOF
	return n, err
}

func (b *watchedBody) isEmpty() bool { return b != nil && b.hasEnded && !b.hasBytes }
