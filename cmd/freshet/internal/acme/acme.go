// Package acme obtains and renews certificates with the TLS-ALPN-01 challenge (RFC 8555, RFC 8737).
//
// Only Run places orders. Handshakes read its results, so clients can neither trigger an order nor
// use up the CA's rate limits. Only in the first two seconds after the start does a handshake wait for an order.
package acme

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/acme/autocert"

	"freshet/cmd/freshet/config"
)

// Protocol must be among the listener's ALPN protocols.
const Protocol = acme.ALPNProto

const (
	pollInterval = time.Second     // autocert renews on its own, and does not say when
	startupWait  = 2 * time.Second // after the start, in which handshakes wait for the first attempt

	firstRetry, maxRetry = 2 * time.Minute, time.Hour // autocert repeats a failure for a minute
	maxRetryAfter        = 24 * time.Hour             // of the wait that a CA can ask for
)

// A Client has one certificate for each configured domain.
type Client struct {
	issuer    autocert.Manager
	transport *http.Transport
	dir       string
	domains   []*domain
	log       *slog.Logger
}

type domain struct {
	name      string
	current   atomic.Pointer[tls.Certificate] // nil = none yet
	attempted chan struct{}                   // closed after the first attempt to load or order it, or startupWait
	problem   atomic.Value                    // string: why the CA failed the current attempt
}

// New returns a Client. It writes no file and contacts nobody.
func New(settings config.ACME, log *slog.Logger) (*Client, error) {
	c := &Client{
		transport: &http.Transport{Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute},
		// One folder for each CA, or a staging certificate would survive the switch to production.
		dir: filepath.Join(settings.Dir, url.QueryEscape(strings.TrimPrefix(settings.URL, "https://"))),
		log: log,
	}
	if settings.CA != "" {
		roots, err := config.Authorities("tls.acme.ca", settings.CA)
		if err != nil {
			return nil, err
		}
		c.transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	c.issuer = autocert.Manager{
		Prompt: autocert.AcceptTOS,
		Email:  settings.Email,
		Cache:  autocert.DirCache(c.dir),
		Client: &acme.Client{DirectoryURL: settings.URL, UserAgent: "freshet", RetryBackoff: backoff},
	}
	for _, name := range settings.Domains {
		c.domains = append(c.domains, &domain{name: name, attempted: make(chan struct{})})
	}
	return c, nil
}

// PrepareDir creates the folder and checks that it is writable. autocert ignores a failure to store
// a certificate, and would order another at every start.
func (c *Client) PrepareDir() error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return fmt.Errorf("tls.acme.dir: %w", err)
	}
	probe, err := os.CreateTemp(c.dir, "probe")
	if err != nil {
		return fmt.Errorf("tls.acme.dir: %w", err)
	}
	probe.Close()
	return os.Remove(probe.Name())
}

// Certificate returns the certificate for a handshake, also for the CA's challenge. It returns nil
// if the name is not one of the domains, or has no certificate yet.
func (c *Client) Certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	d := c.find(hello.ServerName)
	if d == nil {
		return nil, nil
	}
	if slices.Equal(hello.SupportedProtos, []string{Protocol}) {
		return c.issuer.GetCertificate(hello)
	}
	select {
	case <-d.attempted:
	case <-time.After(startupWait):
	}
	return d.current.Load(), nil
}

// find returns the domain with this name, or nil.
func (c *Client) find(name string) *domain {
	for _, d := range c.domains {
		if strings.EqualFold(d.name, name) {
			return d
		}
	}
	return nil
}

// Certificates returns the certificate of each domain; nil where there is none yet.
func (c *Client) Certificates() (all []*tls.Certificate) {
	for _, d := range c.domains {
		all = append(all, d.current.Load())
	}
	return all
}

// Run keeps the certificates current until ctx ends. It retries a failed order after firstRetry,
// doubling up to maxRetry, or after the CA's Retry-After, up to maxRetryAfter. autocert retries a failed
// renewal every 30 to 60 minutes, and Run logs an error once the renewal is overdue.
func (c *Client) Run(ctx context.Context) {
	defer c.transport.CloseIdleConnections()
	c.issuer.Client.HTTPClient = &http.Client{Transport: stoppable{ctx, problemReader{c}}, Timeout: time.Minute}
	var all sync.WaitGroup
	for _, d := range c.domains {
		all.Go(func() { c.maintain(ctx, d) })
	}
	all.Wait()
}

func (c *Client) maintain(ctx context.Context, d *domain) {
	attempted := sync.OnceFunc(func() { close(d.attempted) })
	defer time.AfterFunc(startupWait, attempted).Stop() // a slow CA must not delay every handshake
	var warned time.Time
	for retry := firstRetry; ; {
		d.problem.Store("")
		pair, err := c.obtain(ctx, d.name)
		wait := pollInterval
		switch old := d.current.Load(); {
		case ctx.Err() != nil:
			return
		case err != nil:
			wait, retry = max(retry, min(retryAfter(err), maxRetryAfter)), min(2*retry, maxRetry)
			if failed, ok := errors.AsType[*url.Error](err); ok {
				err = failed.Err // the URL may have a credential
			}
			if problem := d.problem.Load(); problem != "" {
				err = fmt.Errorf("%s; port 443 of the domain must reach listen.public (%w)", problem, err)
			}
			c.log.Error("ACME certificate not obtained", "domain", d.name, "retry_in", wait, "error", err)
		case old == nil || !old.Leaf.Equal(pair.Leaf):
			d.current.Store(pair)
			c.log.Info("ACME certificate installed", "domain", d.name, "expires", pair.Leaf.NotAfter)
		case isOverdue(pair) && time.Since(warned) > maxRetry:
			warned = time.Now()
			c.log.Error("ACME certificate not renewed in time", "domain", d.name, "expires", pair.Leaf.NotAfter)
		}
		attempted()
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// isOverdue reports whether half of autocert's renewal window has passed.
func isOverdue(pair *tls.Certificate) bool {
	window := min(pair.Leaf.NotAfter.Sub(pair.Leaf.NotBefore)/3, 30*24*time.Hour)
	return time.Until(pair.Leaf.NotAfter) < window/2
}

// obtain returns the domain's ECDSA certificate from memory, the folder or the CA. autocert takes
// no context, so when ctx ends an order is left to fail at its next request.
func (c *Client) obtain(ctx context.Context, name string) (*tls.Certificate, error) {
	var pair *tls.Certificate
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		pair, err = c.issuer.GetCertificate(&tls.ClientHelloInfo{
			ServerName: name, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256},
		})
	}()
	select {
	case <-done:
		return pair, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// stoppable refuses requests once ctx has ended: autocert's renewal timers cannot be stopped.
type stoppable struct {
	ctx  context.Context
	next http.RoundTripper
}

func (s stoppable) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := s.ctx.Err(); err != nil {
		return nil, err
	}
	return s.next.RoundTrip(req)
}
