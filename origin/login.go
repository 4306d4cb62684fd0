package origin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"freshet/origin/internal/login"
)

// A Login is a request whose response supplies credentials. In the Source's URLs and Header, and in
// what a Transport sends, {login.PATH} stands for a value of its JSON, and {login_header.NAME} for one
// of its headers.
//
// All connections share a response that has expires_in, and all polls share any response, until it is
// about to expire or the origin refuses it. Otherwise each connection makes the request.
type Login struct {
	URL    string
	Method string      // "" = POST with a Body, GET without
	Header http.Header // the Source's Header is not sent
	Body   string      // its default type is JSON if it begins with "{", and a form otherwise
	// Client makes the request. Redirects are followed within the URL's origin only. nil = the Source's.
	Client *http.Client
	// NoReuse makes each connection log in, whatever the response. Each pull of a poll then logs in at
	// its start and after a 401.
	NoReuse bool

	shared login.Shared
}

// Redact replaces the values of recent logins in a text, also where an error has cut one short.
func (l *Login) Redact(text string) string { return l.shared.Redact(text) }

// A sideError is the failure of a login, a further page or a fetch. It hides their HTTP status, which must
// neither end the feed nor refuse its subscribers.
type sideError struct {
	what string
	err  error
}

func (e *sideError) Error() string {
	if status, ok := errors.AsType[*StatusError](e.err); ok && status.body != "" {
		return e.what + ": " + status.Error() + ": " + status.body
	}
	return e.what + ": " + reason(e.err).Error()
}

// RetryAfter returns how long the origin has asked to wait, or 0.
func (e *sideError) RetryAfter() time.Duration {
	var asked interface{ RetryAfter() time.Duration }
	if errors.As(e.err, &asked) {
		return asked.RetryAfter()
	}
	return 0
}

// request makes the request.
func (l *Login) request(ctx context.Context, via *http.Client, timeout time.Duration) (*login.Grant, error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	method, media := http.MethodPost, "application/x-www-form-urlencoded"
	if l.Body == "" {
		method = http.MethodGet
	} else if strings.HasPrefix(strings.TrimSpace(l.Body), "{") {
		media = "application/json"
	}
	req, err := http.NewRequestWithContext(ctx, cmp.Or(l.Method, method), l.URL, strings.NewReader(l.Body))
	if err != nil {
		return nil, err
	}
	if req.Header = (http.Header{"User-Agent": {"freshet"}, "Accept": {"application/json"}}); l.Body != "" {
		req.Header.Set("Content-Type", media)
	}
	for name, values := range l.Header {
		req.Header[http.CanonicalHeaderKey(name)] = values
	}
	req.Host = cmp.Or(req.Header.Get("Host"), req.Host)
	client := *via
	client.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		if originOf(next.URL) != originOf(req.URL) || len(via) >= 10 {
			return fmt.Errorf("redirected to %s; a login follows 10 redirects at most, within %s", originOf(next.URL), originOf(req.URL))
		}
		return nil
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return nil, NewStatusError(resp)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, login.MaxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(body) > login.MaxBytes {
		body = nil // the feed may need only the headers
	}
	return login.NewGrant(began, resp.Header, trimBody(body)), nil
}

// newSession returns a pull's use of the Login, or nil if there is none.
func (s *Source) newSession() *login.Session {
	if s.Login == nil {
		return nil
	}
	settings := login.Settings{Polled: s.can.Poll > 0, NoReuse: s.Login.NoReuse}
	settings.Request = func(ctx context.Context) (*login.Grant, error) {
		return s.Login.request(ctx, cmp.Or(s.Login.Client, s.clients.Newest()), s.IdleTimeout)
	}
	return s.Login.shared.NewSession(settings)
}

// authorize returns r with the values of the credential that obtain returns.
func (r Request) authorize(ctx context.Context, obtain func(context.Context) (*login.Credential, error)) (Request, error) {
	c, err := obtain(ctx)
	if c != nil {
		r.URL, r.Header, err = c.FillRequest(r.URL, r.Header)
	}
	if c == nil || err != nil {
		return r, loginError(err)
	}
	r.credential = c
	r.FillLogin = func(text string) (string, error) {
		filled, err := c.FillJSON(text)
		return filled, loginError(err)
	}
	return r, nil
}

func loginError(err error) error {
	if err == nil {
		return nil
	}
	return &sideError{"login", err}
}

// outcomeOf says what the error of a request or a connection tells about the login.
func outcomeOf(err error) login.Outcome {
	var late interface{ Accepted() bool }
	_, aside := errors.AsType[*sideError](err)
	_, unreadable := errors.AsType[notStreamError](err)
	_, reported := errors.AsType[*ProviderError](err)
	switch status := statusOf(err); {
	case err == nil, aside, errors.Is(err, errEnded), errors.Is(err, errTopicEnded):
		return login.Unrelated
	case unreadable, errors.As(err, &late) && late.Accepted():
		return login.FailedLate
	case status == http.StatusUnauthorized:
		return login.Unauthorized
	case status == http.StatusForbidden, reported:
		return login.Denied
	}
	return login.Failed
}
