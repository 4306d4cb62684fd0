package origin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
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

	// Guarded by mu.
	mu      sync.Mutex
	secrets map[*session][]string // the values in use
	retired []string              // the last ones before those, which errors may still quote
	shared  sharedLogin

	forgetting func() // is called before retired loses values; can be nil
}

const (
	maxLoginBytes = 1 << 20
	maxRetired    = 64

	maxRenewalMargin = time.Minute
	maxLoginLifetime = 365 * 24 * time.Hour // keeps expires_in from overflowing
)

var loginPlaceholder = regexp.MustCompile(`\{login(?:_header)?\.[^{}]*\}`)

// A grant is the response to a login.
type grant struct {
	// Static after construction.
	body      any // nil = it is not JSON
	header    http.Header
	renewAt   time.Time // zero = the response has no expires_in
	expiresAt time.Time

	// Guarded by Login.mu.
	refusedFor [standings]bool // the standings of the pulls that the origin has refused with it
}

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
func (l *Login) request(ctx context.Context, r Request) (*grant, error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, r.IdleTimeout)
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
	client := *cmp.Or(l.Client, r.Client)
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
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxLoginBytes+1))
	if err != nil {
		return nil, err
	}
	g := &grant{header: resp.Header}
	decoder := json.NewDecoder(bytes.NewReader(trimBody(body)))
	decoder.UseNumber()
	if len(body) > maxLoginBytes || decoder.Decode(&g.body) != nil {
		g.body = nil // the feed may need only the headers
	}
	// RFC 6749, section 5.1. Some servers send the number as a string.
	seconds, err := strconv.ParseFloat(valueAt(g.body, "expires_in"), 64)
	if err == nil && seconds > 0 {
		lifetime := time.Duration(min(seconds, maxLoginLifetime.Seconds()) * float64(time.Second))
		g.expiresAt = began.Add(lifetime)
		g.renewAt = g.expiresAt.Add(-min(lifetime/4, maxRenewalMargin))
	}
	return g, nil
}

// value returns what a placeholder stands for.
func (g *grant) value(placeholder string) (string, error) {
	kind, name, _ := strings.Cut(strings.Trim(placeholder, "{}"), ".")
	if kind == "login_header" {
		if value := g.headerValue(name); value != "" {
			return value, nil
		}
		return "", fmt.Errorf("the response has no header %q", name)
	}
	if g.body == nil {
		return "", fmt.Errorf("the response is not JSON of at most %d bytes", maxLoginBytes)
	}
	if value := valueAt(g.body, name); value != "" {
		return value, nil
	}
	return "", fmt.Errorf("the response has no value at %q", name)
}

// headerValue returns a header of the response. Set-Cookie takes the form of a Cookie header: all
// cookies, without their attributes (RFC 6265, section 5.4).
func (g *grant) headerValue(name string) string {
	if !strings.EqualFold(name, "Set-Cookie") {
		return g.header.Get(name)
	}
	var cookies []string
	for _, line := range g.header.Values(name) {
		cookie, _, _ := strings.Cut(line, ";")
		cookies = append(cookies, strings.TrimSpace(cookie))
	}
	return strings.Join(cookies, "; ")
}

// Redact replaces the values of recent logins in a text, also where an error has cut one short.
func (l *Login) Redact(text string) string {
	const recognizable = 8 // bytes
	l.mu.Lock()
	secrets := slices.Clone(l.retired)
	for _, values := range l.secrets {
		secrets = append(secrets, values...)
	}
	l.mu.Unlock()
	var redacted strings.Builder
	for {
		start, size := len(text), 0
		for _, secret := range secrets {
			at := strings.Index(text, secret[:min(len(secret), recognizable)])
			n := 0
			for at >= 0 && at <= start && n < len(secret) && at+n < len(text) && text[at+n] == secret[n] {
				n++
			}
			if n > 0 && (at < start || n > size) {
				start, size = at, n
			}
		}
		if size == 0 {
			return redacted.String() + text
		}
		redacted.WriteString(text[:start] + "[redacted]")
		text = text[start+size:]
	}
}

// conceal marks a value that a session uses as secret, in each form in which an origin may echo it.
func (l *Login) conceal(s *session, value string) {
	forms := []string{value, escapeURL(value), escapeJSON(value), strings.ReplaceAll(escapeJSON(value), "/", `\/`)}
	for _, part := range secretPart.FindAllStringSubmatch(value, -1) {
		forms = append(forms, part[1])
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.secrets == nil {
		l.secrets = map[*session][]string{}
	}
	for _, form := range forms {
		if len(form) >= 4 && !slices.Contains(l.secrets[s], form) {
			l.secrets[s] = append(l.secrets[s], form)
		}
	}
}

// secretPart finds the token in "Bearer TOKEN" and in "name=TOKEN; name=TOKEN".
var secretPart = regexp.MustCompile(`[ =]([^ =;]{8,})=*(?:;|$)`)

// retire is called when a session has stopped using its values.
func (l *Login) retire(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, secret := range l.secrets[s] {
		if !slices.Contains(l.retired, secret) {
			l.retired = append(l.retired, secret)
		}
	}
	if len(l.retired) > maxRetired && l.forgetting != nil {
		l.forgetting()
	}
	l.retired = l.retired[max(len(l.retired)-maxRetired, 0):]
	delete(l.secrets, s)
}

var pathStep = regexp.MustCompile(`(?:\\.|[^.])+`)

// valueAt returns the string, number or boolean at a path of names and indexes, or "".
func valueAt(v any, path string) string {
	for _, step := range pathStep.FindAllString(path, -1) {
		object, _ := v.(map[string]any)
		list, _ := v.([]any)
		v = object[strings.ReplaceAll(step, `\.`, ".")]
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(list) {
			v = list[i]
		}
	}
	switch v.(type) {
	case string, json.Number, bool:
		return fmt.Sprint(v)
	}
	return ""
}

func escapeURL(value string) string { return strings.ReplaceAll(url.QueryEscape(value), "+", "%20") }

func escapeJSON(value string) string {
	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // a string always can be encoded
	return quoted.String()[1 : quoted.Len()-len("\"\n")]
}
