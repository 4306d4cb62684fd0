package acme

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	userAgent   = "freshet"
	maxResponse = 1 << 20 // bytes; a certificate chain has a few thousand
)

// RoundTrip bounds the CA's responses, and makes the library repeat a request that a lagging replica has refused.
// Repeating the library's whole call instead could finalize an order twice.
func (a *authority) RoundTrip(req *http.Request) (*http.Response, error) {
	response, err := a.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	if req.Method != http.MethodPost || response.StatusCode < http.StatusBadRequest {
		return response, nil
	}
	body, _ := io.ReadAll(response.Body) // the status counts even if the body is cut
	response.Body.Close()
	response.Body = io.NopCloser(bytes.NewReader(body))
	if suggestsLag(body) {
		response.StatusCode = http.StatusServiceUnavailable // the library's error takes the real status from the body
	}
	return response, nil
}

// suggestsLag reports whether a problem document can mean that the CA does not see its own last write yet.
// Let's Encrypt reads from replicas of its database.
func suggestsLag(body []byte) bool {
	var problem struct {
		Type   string
		Status int
	}
	if err := json.Unmarshal(body, &problem); err != nil || problem.Status == 0 {
		return false
	}
	return problem.Status == http.StatusNotFound ||
		strings.HasSuffix(problem.Type, ":accountDoesNotExist") ||
		strings.HasSuffix(problem.Type, ":orderNotReady")
}

// backoff repeats a request for 13 s after a stale nonce or a server error. At a rate limit the
// order fails at once: the default would sleep through Retry-After until the order times out.
func backoff(failures int, _ *http.Request, response *http.Response) time.Duration {
	if failures > 6 || response.StatusCode == http.StatusTooManyRequests {
		return 0
	}
	return 100 * time.Millisecond << failures
}

// get decodes a JSON document that needs no account.
func (a *authority) get(ctx context.Context, location string, document any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return err
	}
	req.Header.Set("User-Agent", userAgent)
	client := http.Client{Transport: a, Timeout: requestTimeout}
	response, err := client.Do(req)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return json.NewDecoder(response.Body).Decode(document)
}
