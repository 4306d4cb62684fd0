package origin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Why an event was not published, for errors.Is. Only after ErrUnavailable does it
// make sense to try again.
var (
	ErrRefused      = errors.New("refused")      // the event or the topic is invalid
	ErrTooLarge     = errors.New("too large")    // the event is larger than the relay allows
	ErrUnauthorized = errors.New("unauthorized") // the token is missing or wrong
	ErrConflict     = errors.New("conflict")     // the id was used for another event
	ErrEnded        = errors.New("ended")        // the topic has ended
	ErrUnavailable  = errors.New("unavailable")  // no relay committed the event in time
)

// A PublishError says why publishing failed. It matches one of the errors above, and the error that caused it.
type PublishError struct {
	Topic  string
	Number uint64 // of the event in a Stream or Batcher, counted from 1; 0 = in neither, or not about one event
	Status int    // of the relay's answer; 0 = there was no answer
	Detail string // a sentence for people
	Field  string // the invalid field: topic, id, event, key or data; "" = none of these
	Limit  string // the relay's limit that was exceeded, as in its configuration
	Max    int64  // the value of Limit
	Err    error  // the cause; nil = the relay's answer

	kind  error
	after time.Duration // how long the relay asks to wait before the next attempt

	isForeign404 bool // the response is a 404, and no relay's
	isPartial    bool // the rest of the batch is committed
}

func (e *PublishError) Error() string {
	var b strings.Builder
	b.WriteString("publish")
	if e.Topic != "" {
		b.WriteString(" to " + e.Topic)
	}
	if e.Number > 0 {
		b.WriteString(": event " + strconv.FormatUint(e.Number, 10))
	}
	b.WriteString(": " + e.kind.Error())
	if e.Status > 0 {
		fmt.Fprintf(&b, " (%d)", e.Status)
	}
	if e.Detail != "" {
		b.WriteString(": " + e.Detail)
	}
	if e.Err != nil {
		b.WriteString(": " + e.Err.Error())
	}
	return escapeControls(b.String())
}

// escapeControls keeps a server's or a user's text from forging log lines or acting on a terminal.
func escapeControls(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Is reports whether target is the kind of the error.
func (e *PublishError) Is(target error) bool { return target == e.kind }

// Unwrap returns the cause.
func (e *PublishError) Unwrap() error { return e.Err }

// final reports whether another attempt would fail, too.
func (e *PublishError) final() bool { return e.kind != ErrUnavailable }

// invalid returns the error for a request that is not even sent.
func invalid(topic string, err error) *PublishError {
	return &PublishError{Topic: topic, Err: err, kind: ErrRefused}
}

// unavailable returns the error for a failure between here and the relay.
func unavailable(topic string, err error) *PublishError {
	return &PublishError{Topic: topic, Err: err, kind: ErrUnavailable}
}

// A problem is the body of a relay's refusal (RFC 9457).
type problem struct {
	Status int    `json:"status"`
	Title  string `json:"title"`
	Detail string `json:"detail"`
	Field  string `json:"field"`
	Limit  string `json:"limit"`
	Max    int64  `json:"max"`
	Count  uint64 `json:"count"`

	// Gateways use RFC 9457 too, but unlike the relay they give one of these.
	Type     any `json:"type"`
	Instance any `json:"instance"`
}

func (p *problem) error(topic string) *PublishError {
	e := &PublishError{Topic: topic, Status: p.Status, Detail: p.Detail, Field: p.Field, Limit: p.Limit, Max: p.Max, kind: kindOf(p.Status)}
	isRelays := p.Detail != "" && p.Type == nil && p.Instance == nil
	e.isForeign404 = p.Status == http.StatusNotFound && !isRelays
	if e.Detail == "" {
		e.Detail = p.Title
	}
	return e
}

// answerError returns the error for an answer without success.
func answerError(topic string, resp *http.Response) *PublishError {
	p := problem{Status: resp.StatusCode, Title: http.StatusText(resp.StatusCode)}
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "application/problem+json") {
		// Ignore the error: the status is enough.
		_ = json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&p)
		p.Status = resp.StatusCode
	}
	if to, err := resp.Location(); err == nil && resp.StatusCode/100 == 3 {
		p.Detail = fmt.Sprintf("redirected to %s://%s%s; use the relay's URL there", to.Scheme, to.Host, to.Path)
	}
	if resp.StatusCode/100 == 2 {
		p.Detail = notARelay(resp.StatusCode)
	}
	e := p.error(topic)
	e.after = retryAfter(resp.Header)
	return e
}

// decodeError returns the error for a response whose JSON could not be read.
func decodeError(topic, host string, status int, err error) *PublishError {
	_, isSyntax := errors.AsType[*json.SyntaxError](err)
	_, isType := errors.AsType[*json.UnmarshalTypeError](err)
	if isSyntax || isType || err == io.EOF {
		return unavailable(topic, fmt.Errorf("%s: %s (%w)", host, notARelay(status), err))
	}
	return unavailable(topic, fmt.Errorf("response of %s: %w", host, err))
}

func kindOf(status int) error {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return ErrUnauthorized
	case http.StatusConflict:
		return ErrConflict
	case http.StatusGone:
		return ErrEnded
	case http.StatusRequestEntityTooLarge:
		return ErrTooLarge
	case http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests:
		return ErrUnavailable
	}
	if status >= 400 && status < 500 || status >= 300 && status < 400 {
		return ErrRefused
	}
	return ErrUnavailable
}
