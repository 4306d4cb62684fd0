package origin

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"freshet/origin/internal/health"
	"freshet/origin/sse"
)

// An Event is published. Only Data is required.
type Event = sse.Event

// A Publisher posts events to relays. Set the fields before the first use, and do not change them after. Its methods
// can be called from any goroutine.
//
// It logs to slog's default logger: when a request has made no progress for 12 s, then once a minute, and when that is
// over; when a Batcher or a Stream is refused; and once if a successful response shows that the URL is wrong.
type Publisher struct {
	// Relays are the base URLs of relays of one cluster, such as "https://relay.example". The Publisher uses one until
	// it fails, then the next.
	Relays []string
	// Token is sent as a bearer token, without white space around it. "" = none.
	Token string
	// TLS is for relays with a private certificate authority, or which ask for a client certificate. nil = the system's
	// authorities, no certificate.
	TLS *tls.Config
	// Client makes the requests. It must not have a Timeout, which would end streams. Whatever its CheckRedirect allows,
	// redirects that turn a POST into a GET are not followed. nil = a client of its own, which keeps connections alive
	// and speaks HTTP/1.1 and HTTP/2.
	Client *http.Client
	// AttemptTimeout limits one attempt, and how long a Stream waits for an acknowledgement. After it comes the next
	// attempt. 0 = 10 s.
	AttemptTimeout time.Duration
	// Retry is the base of the backoff between attempts. 0 = 100 ms.
	Retry time.Duration
	// MaxRetry is the longest wait between attempts. 0 = 5 s.
	MaxRetry time.Duration

	once    sync.Once
	err     error // set if a field above is invalid
	relays  []string
	token   string
	client  *http.Client
	current atomic.Uint32 // index of the relay in use, modulo their number

	diagnosis diagnosis
}

// Publish publishes one event, and returns its id when the event is committed. If e has no id, the relay chooses one.
// After a failure it tries again at the next relay, until ctx ends. A retry within two minutes never publishes the event
// twice: relays remember it for so long, or until it has left the topic. Errors are *PublishError.
func (p *Publisher) Publish(ctx context.Context, topic string, e Event) (id string, err error) {
	if err := p.check(topic, e); err != nil {
		return "", err
	}
	query := make(url.Values)
	for name, value := range map[string]string{"id": e.ID, "event": e.Type, "key": e.Key} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if e.Remove {
		query.Set("remove", "true")
	}
	header := http.Header{"Content-Type": {"application/octet-stream"}}
	if e.ID == "" {
		// The relay remembers the key for longer than all retries take. If there is an id, it remembers that.
		header.Set("Idempotency-Key", rand.Text())
	}
	err = p.try(ctx, func(ctx context.Context, base string) (err error) {
		id, err = p.post(ctx, topic, eventURL(base, topic, query), header, e.Data)
		return err
	}, nil)
	return id, err
}

// End ends the topic. Its subscribers get freshet.end, and nobody can publish to it for an hour. Errors are
// *PublishError.
func (p *Publisher) End(ctx context.Context, topic string) error {
	if err := p.check(topic, Event{}); err != nil {
		return err
	}
	return p.try(ctx, func(ctx context.Context, base string) error {
		req, err := p.request(ctx, http.MethodDelete, eventURL(base, topic, nil), nil)
		if err != nil {
			return invalid(topic, err)
		}
		resp, err := p.client.Do(req)
		if err != nil {
			return unavailable(topic, reason(err))
		}
		defer discard(resp.Body)
		if resp.StatusCode/100 != 2 {
			return answerError(topic, resp)
		}
		if resp.StatusCode != http.StatusNoContent {
			p.warnOfURL(req, notARelay(resp.StatusCode))
			return nil
		}
		p.probeSuffix(ctx, base)
		return nil
	}, nil)
}

func (p *Publisher) post(ctx context.Context, topic, url string, header http.Header, data []byte) (id string, err error) {
	req, err := p.request(ctx, http.MethodPost, url, bytes.NewReader(data))
	if err != nil {
		return "", invalid(topic, err)
	}
	for name, values := range header {
		req.Header[name] = values
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return "", unavailable(topic, reason(err))
	}
	defer discard(resp.Body)
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusCreated {
		return "", answerError(topic, resp)
	}
	var receipt struct {
		ID    string
		Topic any // of any type at another server
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&receipt); err != nil {
		return "", decodeError(topic, req.URL.Host, resp.StatusCode, err)
	}
	switch {
	case receipt.ID == "" || receipt.Topic == nil:
		p.warnOfURL(req, notARelay(resp.StatusCode))
	case receipt.Topic == "events/"+topic:
		p.warnOfURL(req, wrongSuffix)
	}
	p.diagnosis.skipsProbe.Store(true)
	return receipt.ID, nil
}

// maxAnswer is how many bytes of a relay's answer are read.
const maxAnswer = 64 << 10

// discard reads the rest of the body, so that the connection can be used again.
func discard(body io.ReadCloser) {
	_, _ = io.CopyN(io.Discard, body, maxAnswer)
	body.Close()
}

// try makes attempts until one succeeds, one has a final error, or ctx ends.
// If set, retrying is called with each failure that is not final.
func (p *Publisher) try(ctx context.Context, attempt func(ctx context.Context, base string) error, retrying func(*PublishError)) error {
	var last atomic.Pointer[PublishError]
	pending := p.diagnosis.outage.Begin(func() string {
		return p.redact(cmp.Or(last.Load(), unavailable("", errSlow)).Error())
	})
	isCommitted := false
	defer func() { pending.End(isCommitted) }()

	var grace notFoundGrace
	wait := p.newBackoff()
	for tried := 1; ; tried++ {
		current := p.current.Load()
		one, cancel := context.WithTimeoutCause(ctx, p.AttemptTimeout, errSlow)
		err := attempt(one, p.base(current))
		cancel()
		failure, hasFailed := errors.AsType[*PublishError](err)
		isCommitted = !hasFailed || failure.isPartial
		if isCommitted {
			p.diagnosis.hasWorked.Store(true)
			return err
		}
		p.explain(failure, p.base(current))
		maxDelay := grace.apply(p, failure)
		if failure.final() {
			return err
		}
		last.Store(failure)
		if retrying != nil {
			retrying(failure)
		}
		if ctx.Err() != nil {
			return failure.with(context.Cause(ctx))
		}
		p.failover(current)
		delay := failure.after
		if tried%len(p.relays) == 0 {
			delay = max(delay, wait.Next(mathrand.Int64N))
		}
		if err := sleep(ctx, min(delay, maxDelay)); err != nil {
			return failure.with(err)
		}
	}
}

var errSlow = errors.New("no answer in time")

// with adds to the error of the last attempt why there is no other one.
func (e *PublishError) with(cause error) *PublishError {
	both := *e
	switch {
	case e.Err == nil:
		both.Err = cause
	case !errors.Is(e.Err, cause):
		both.Err = fmt.Errorf("%w, after: %w", cause, e.Err)
	}
	return &both
}

// sleep waits for d. If ctx ends first, it returns the cause.
func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// failover selects the next relay, unless another goroutine has done so.
func (p *Publisher) failover(from uint32) { p.current.CompareAndSwap(from, from+1) }

func (p *Publisher) base(current uint32) string { return p.relays[int(current)%len(p.relays)] }

func (p *Publisher) newBackoff() health.Backoff {
	return health.Backoff{Base: p.Retry, Most: p.MaxRetry}
}

func (p *Publisher) request(ctx context.Context, method, url string, body io.Reader) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", "freshet")
	req.Header.Set("Accept", "application/json")
	if p.token != "" {
		req.Header.Set("Authorization", "Bearer "+p.token)
	}
	return req, nil
}

func eventURL(base, topic string, query url.Values) string {
	text := base + "/events/" + sse.EscapeTopic(topic)
	if len(query) > 0 {
		text += "?" + query.Encode()
	}
	return text
}

// check sets the publisher up, and returns an error for a topic or an event that relays would refuse.
func (p *Publisher) check(topic string, e Event) error {
	p.once.Do(p.setUp)
	if p.err != nil {
		return invalid(topic, p.err)
	}
	if _, err := sse.ParsePublishedTopic(topic); err != nil {
		failure := invalid(topic, err)
		failure.Field = "topic"
		return failure
	}
	if err := e.Validate(); err != nil {
		failure := invalid(topic, err)
		var field *sse.FieldError
		if errors.As(err, &field) {
			failure.Field = field.Field
		}
		return failure
	}
	return nil
}

func (p *Publisher) setUp() {
	if len(p.Relays) == 0 {
		p.err = errors.New("origin: the publisher has no relays: set Relays")
	}
	for _, relay := range p.Relays {
		if err := checkURL(relay); err != nil {
			p.err = fmt.Errorf("origin: relay: %w", err)
		}
		p.relays = append(p.relays, strings.TrimRight(relay, "/"))
	}
	p.token = strings.TrimSpace(p.Token)
	def(&p.AttemptTimeout, 10*time.Second)
	def(&p.Retry, 100*time.Millisecond)
	def(&p.MaxRetry, 5*time.Second)
	p.client = p.newClient()
}

// newClient returns the client for all requests. After most redirects, net/http would send a GET instead of a POST or a
// DELETE, and a relay answers that with a stream of events. This client returns such a redirect as the answer.
func (p *Publisher) newClient() *http.Client {
	var client http.Client
	if p.Client != nil {
		client = *p.Client
	} else {
		client.Transport = newTransport(p.TLS)
	}
	check := client.CheckRedirect
	client.CheckRedirect = func(req *http.Request, via []*http.Request) error {
		switch {
		case req.Method != via[0].Method:
			return http.ErrUseLastResponse
		case check != nil:
			return check(req, via)
		case len(via) >= 10:
			return errors.New("redirected 10 times")
		}
		return nil
	}
	return &client
}
