package acme

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"golang.org/x/crypto/acme"
)

const maxResponse = 1 << 20 // bytes; a certificate chain has a few thousand

// backoff repeats a request a few times after a stale nonce or a server error. At a rate limit the
// order fails at once: the default would sleep through Retry-After until the order times out.
func backoff(failures int, _ *http.Request, response *http.Response) time.Duration {
	if failures > 6 || response.StatusCode == http.StatusTooManyRequests {
		return 0
	}
	return 100 * time.Millisecond << failures
}

// retryAfter returns how long a CA at its rate limit has asked to wait; 0 = it has not.
func retryAfter(err error) (wait time.Duration) {
	if refusal, ok := errors.AsType[*acme.Error](err); ok {
		wait, _ = acme.RateLimit(refusal)
	}
	return wait
}

// problemReader logs the problems in the CA's responses. autocert drops the reason for a failed
// challenge, and every error of a renewal.
type problemReader struct{ *Client }

func (p problemReader) RoundTrip(req *http.Request) (*http.Response, error) {
	response, err := p.transport.RoundTrip(req)
	var body []byte
	if err == nil {
		body, err = io.ReadAll(io.LimitReader(response.Body, maxResponse))
		response.Body.Close()
	}
	if err != nil {
		p.log.Warn("ACME request failed", "url", req.URL.Scheme+"://"+req.URL.Host, "error", err)
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	name, problem := findProblem(response.StatusCode, body)
	// autocert reads a failed authorization twice.
	if d := p.find(name); problem != "" && (d == nil || d.problem.Swap(problem) != problem) {
		p.log.Warn("ACME request failed", "url", req.URL.Scheme+"://"+req.URL.Host, "error", problem)
	}
	return response, nil
}

// findProblem returns the problem document (RFC 8555, section 6.7) of a response, an order or an
// authorization as text, or "". Only an authorization names its domain.
func findProblem(status int, body []byte) (name, text string) {
	type problem struct{ Type, Detail string }
	var object struct {
		problem
		Error      problem
		Identifier struct{ Value string }
		Challenges []struct{ Error problem }
	}
	_ = json.Unmarshal(body, &object) // a certificate, or a proxy's error page, is not JSON
	found := object.Error
	for _, challenge := range object.Challenges {
		if challenge.Error.Type != "" {
			found = challenge.Error
		}
	}
	if status >= http.StatusBadRequest {
		if found = object.problem; found.Type == "" {
			found.Type = http.StatusText(status)
		}
	}
	if found.Type == "" || strings.HasSuffix(found.Type, ":badNonce") { // routine, and retried
		return "", ""
	}
	return object.Identifier.Value, strings.TrimSuffix(found.Type+": "+found.Detail, ": ")
}
