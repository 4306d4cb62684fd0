package feeds

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	modelTokenLife = 45 * time.Second
	// loginsPerMinute allows for renewals, the backoff of discards, and the relay's reloads.
	loginsPerMinute = 8
)

// sideRequests is what a modelProvider knows about logins and fetches. Its mu guards it.
type sideRequests struct {
	logins  []time.Time // the token of a login is its index + 1, and cancels the ones before it
	revoked bool
	expired int // requests with a token that expires_in had declared dead

	locked, slow, broken time.Time // when these faults end
}

// faults returns those that the provider can suffer.
func (a abilities) faults() []string {
	faults := append([]string{}, providerFaults...)
	if a.login {
		faults = append(faults, "revoke", "lock")
	}
	if a.fetches {
		faults = append(faults, "slow fetches", "broken fetches")
	}
	return faults
}

// suffer reports whether the fault is one of logins or fetches.
func (s *sideRequests) suffer(fault string) bool {
	switch until := time.Now().Add(40 * time.Second); fault {
	case "revoke":
		s.revoked = true
	case "lock":
		s.revoked, s.locked = true, until
	case "slow fetches":
		s.slow = until
	case "broken fetches":
		s.broken = until
	default:
		return false
	}
	return true
}

func modelResponse(status int, body string) *http.Response {
	header := http.Header{"Content-Type": {"application/json"}}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(body))}
}

// serveAside answers a login, a fetch, or a request with an invalid token. It returns nil for any other.
func (p *modelProvider) serveAside(r *http.Request) *http.Response {
	if r.URL.Host == "auth" {
		return p.logIn()
	}
	if p.login && !p.admits(r.Header.Get("X-Token")) {
		if p.polled && !p.expiresIn {
			return modelResponse(200, `{"error":"expired"}`)
		}
		return modelResponse(403, "")
	}
	if index, err := strconv.Atoi(r.URL.Query().Get("quote")); err == nil {
		return p.serveQuote(r, index)
	}
	return nil
}

func (p *modelProvider) logIn() *http.Response {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().Before(p.locked) {
		return modelResponse(503, "")
	}
	p.logins, p.revoked = append(p.logins, time.Now()), false
	if p.expiresIn {
		return modelResponse(200, fmt.Sprintf(`{"t":%d,"expires_in":%v}`, len(p.logins), modelTokenLife.Seconds()))
	}
	return modelResponse(200, fmt.Sprintf(`{"t":%d}`, len(p.logins)))
}

func (p *modelProvider) admits(token string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	n, _ := strconv.Atoi(token)
	expired := time.Since(p.logins[n-1]) >= modelTokenLife
	if expired && p.expiresIn {
		p.expired++
	}
	return n == len(p.logins) && !expired && !p.revoked
}

func (p *modelProvider) serveQuote(r *http.Request, index int) *http.Response {
	p.mu.Lock()
	q, delay, status := p.log[index], 20*time.Millisecond, 200
	switch now := time.Now(); {
	case now.Before(p.slow):
		delay = time.Duration(1+p.random.IntN(4)) * time.Second
	case now.Before(p.broken) && p.random.IntN(4) == 0:
		delay, status = time.Hour, 504
	case now.Before(p.broken):
		status = []int{200, 404, 500}[p.random.IntN(3)]
	}
	p.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-r.Context().Done():
		status = 504
	}
	if q.spoiled {
		q.Key = strings.Repeat("x", 300)
	}
	body, _ := json.Marshal(q)
	return modelResponse(status, string(body))
}

func (m *model) checkLogins() {
	p := m.provider
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.expired > 0 {
		m.t.Errorf("%d requests had an expired token", p.expired)
	}
	if !p.expiresIn && !p.polled { // each connection logs in
		return
	}
	for i := loginsPerMinute; i < len(p.logins); i++ {
		if p.logins[i].Sub(p.logins[i-loginsPerMinute]) < time.Minute {
			m.t.Errorf("more than %d logins in the minute before %s", loginsPerMinute, p.logins[i].Format("04:05"))
			break
		}
	}
}
