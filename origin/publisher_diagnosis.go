package origin

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"freshet/origin/internal/outage"
)

// A diagnosis is what a Publisher has learned about its URLs, and has logged.
type diagnosis struct {
	outage     outage.Log
	hasWorked  atomic.Bool // a request has succeeded, at any URL: they often share a proxy
	hasWarned  atomic.Bool // of a URL that is wrong although requests succeed
	skipsProbe atomic.Bool // probeSuffix has run, or a receipt has made it needless
}

const wrongSuffix = "the URL ends in /events, which the publisher adds itself"

// notARelay describes a 2xx without a receipt.
func notARelay(status int) string {
	return fmt.Sprintf("the response with status %d is not a freshet relay's; check the URL", status)
}

// warnOfURL logs the first doubt about a request that counts as a success. Programs rely on that success,
// such as tests with a mock of the relay.
func (p *Publisher) warnOfURL(req *http.Request, cause string) {
	if !p.diagnosis.hasWarned.Swap(true) {
		outage.Report(slog.Warn, "freshet: events may not have reached their topics", "host", req.URL.Host, "cause", cause)
	}
}

// probeSuffix is for requests whose response names no topic. A URL that ends in /events is right if a proxy
// mounts the relay there, and wrong if the URL itself has the methods of topics. Call it after a success,
// so that a proxy which ignores OPTIONS holds up no event. A Publisher probes at most once.
func (p *Publisher) probeSuffix(ctx context.Context, base string) {
	if !strings.HasSuffix(base, "/events") || p.diagnosis.skipsProbe.Swap(true) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, p.AttemptTimeout/4)
	defer cancel()
	req, err := p.request(ctx, http.MethodOptions, base, nil)
	if err != nil {
		return
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return
	}
	defer discard(resp.Body)
	const topicMethods = "GET, HEAD, POST, DELETE, OPTIONS" // a proxy may respond with a list of its own
	if resp.StatusCode == http.StatusNoContent && resp.Header.Get("Allow") == topicMethods {
		p.warnOfURL(req, wrongSuffix)
	}
}

// explain prepares the failure of an attempt at base for people.
func (p *Publisher) explain(failure *PublishError, base string) {
	failure.Detail = p.redact(failure.Detail)
	mayBeThePath := failure.Status == http.StatusForbidden || failure.Status == http.StatusNotFound
	if mayBeThePath && p.suspectsSuffix(base) {
		failure.Detail += "; " + wrongSuffix
	}
}

func (p *Publisher) suspectsSuffix(base string) bool {
	return strings.HasSuffix(base, "/events") && !p.diagnosis.hasWorked.Load()
}

// redact removes the token from a server's text. A short one could be part of any word.
func (p *Publisher) redact(text string) string {
	const shortToken = 8
	switch {
	case p.token == "":
		return text
	case len(p.token) < shortToken:
		return strings.ReplaceAll(text, "Bearer "+p.token, "Bearer [token]")
	}
	return strings.ReplaceAll(text, p.token, "[token]")
}

// notFoundRetry is how long a proxy's 404 is retried. Relays deduplicate for two minutes.
const notFoundRetry = 90 * time.Second

// A notFoundGrace retries the 404s with which some proxies respond while a relay restarts.
type notFoundGrace struct {
	until time.Time // zero = there was no such 404
}

// apply makes such a failure transient while the grace lasts. It returns the longest wait before a retry.
func (g *notFoundGrace) apply(p *Publisher, failure *PublishError) time.Duration {
	if !failure.isForeign404 || !p.diagnosis.hasWorked.Load() {
		return p.MaxRetry
	}
	if g.until.IsZero() {
		g.until = time.Now().Add(notFoundRetry)
	}
	left := time.Until(g.until)
	if left > 0 {
		failure.kind = ErrUnavailable
	}
	return min(left, p.MaxRetry)
}
