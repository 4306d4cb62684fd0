package acme

import (
	"context"
	"crypto/tls"
	"log/slog"
	"sync"
	"time"
)

// A domain is the state of one name.
type domain struct {
	// Static after construction.
	client     *Client
	name       string
	log        *slog.Logger
	started    chan struct{} // closed with the first certificate or failure, or after startupWait
	endStartup func()        // closes started, once

	wakeMaintain, wakeStore, wakeFollow wakeup

	// Guarded by mu.
	mu         sync.Mutex
	current    *certificate // nil = none yet
	attempts   attempts
	response   *certificate     // to attempts.Challenge; nil = not made yet
	isClaiming bool             // this relay is ordering, or about to
	peers      map[string]*peer // the other relays in view
}

func newDomain(c *Client, name string, log *slog.Logger) *domain {
	started := make(chan struct{})
	return &domain{
		client:       c,
		name:         name,
		log:          log.With("domain", name),
		started:      started,
		endStartup:   sync.OnceFunc(func() { close(started) }),
		wakeMaintain: newWakeup(),
		wakeStore:    newWakeup(),
		wakeFollow:   newWakeup(),
	}
}

func (d *domain) state() (*certificate, attempts) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.current, d.attempts
}

// pair returns the current certificate, or nil.
func (d *domain) pair() *tls.Certificate {
	current, _ := d.state()
	if current == nil {
		return nil
	}
	return &current.Certificate
}

// install serves a certificate from now on, unless the current one is preferred.
func (d *domain) install(c *certificate, source string) {
	d.mu.Lock()
	isNew := c.replaces(d.current)
	if isNew {
		d.current = c
	}
	d.mu.Unlock()
	if !isNew {
		return
	}
	d.wakeStore.wake()
	if !c.hasExpired() {
		d.log.Info("ACME certificate installed", "expires", c.Leaf.NotAfter, "from", source)
		d.endStartup()
	}
	d.wakeMaintain.wake()
}

// mergeAttempts takes the record of another relay or of the folder, if it is newer.
func (d *domain) mergeAttempts(theirs attempts) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if theirs.replaces(d.attempts) {
		d.setAttempts(theirs.clamped())
	}
}

// record changes the attempts, and returns when the relays that respond have the change.
func (d *domain) record(ctx context.Context, change func(*attempts)) round {
	own := d.client.relayName()
	d.mu.Lock()
	next := d.attempts
	change(&next)
	next.Version++
	next.Relay = own
	d.setAttempts(next)
	d.mu.Unlock()
	return d.exchangeWithAll(ctx)
}

// setAttempts needs mu.
func (d *domain) setAttempts(next attempts) {
	d.attempts = next
	d.response = nil
	// Only a cluster stores attempts. In a shared folder, a write could replace another relay's newer certificate.
	if d.client.Cluster != nil {
		d.wakeStore.wake()
	}
	d.wakeMaintain.wake()
}

func (d *domain) setClaim(isClaiming bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isClaiming = isClaiming
}

func (d *domain) respondToChallenge() (*tls.Certificate, error) {
	response, err := d.ownResponse()
	if response == nil && err == nil {
		response, err = d.client.folder.readResponse(d.name)
	}
	if err != nil {
		return nil, err
	}
	return &response.Certificate, nil
}

// ownResponse returns nil if neither this relay nor its cluster has a pending challenge.
func (d *domain) ownResponse() (_ *certificate, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.attempts.Challenge == "" {
		return nil, nil
	}
	if d.response == nil {
		d.response, err = challengeCertificate(d.name, d.attempts.Challenge)
	}
	return d.response, err
}

// A wakeup interrupts the sleep of one goroutine.
type wakeup chan struct{}

func newWakeup() wakeup { return make(wakeup, 1) }

func (w wakeup) wake() {
	select {
	case w <- struct{}{}:
	default:
	}
}

// sleep returns early if ctx ends, or at a wakeup, which can be nil.
func sleep(ctx context.Context, duration time.Duration, w wakeup) {
	select {
	case <-ctx.Done():
	case <-w:
	case <-time.After(duration):
	}
}
