package acme

import (
	"cmp"
	"context"
	"sync"
	"time"
)

const (
	// viewInterval is how often follow looks for new members. It sends nothing unless an exchange is due.
	viewInterval        = time.Second
	startupViewInterval = 50 * time.Millisecond // while handshakes wait

	// exchangeInterval matters only to a relay that the ordering relay cannot reach.
	exchangeInterval                     = 10 * time.Minute
	firstExchangeRetry, maxExchangeRetry = time.Second, time.Minute
)

// A Cluster is this relay's membership. Its connections must be authenticated and encrypted.
type Cluster interface {
	// Names returns the name of this relay, and those of the others in view.
	Names() (own string, others []string)
	// Joined is closed when this relay is ready.
	Joined() <-chan struct{}
	// Exchange calls Client.Answer at another relay, and gives up within seconds. It returns nil and no
	// error if that relay has no Client.
	Exchange(ctx context.Context, relay string, own Status) (*Answer, error)
}

// A Status is what a relay has for a domain. It can be logged.
type Status struct {
	Relay       string   `json:"relay"`
	CA          string   `json:"ca"` // SHA-256 of tls.acme.url, which may have a credential
	Domain      string   `json:"domain"`
	Fingerprint string   `json:"fingerprint,omitempty"` // SHA-256 of the certificate; "" = it has none
	Attempts    attempts `json:"attempts"`
}

// An Answer is the response to a Status. It must not be logged.
type Answer struct {
	Attempts   attempts `json:"attempts"`
	IsClaiming bool     `json:"claiming,omitempty"`
	PEM        []byte   `json:"pem,omitempty"` // the key and the chain, unless the asking relay has them
}

// A peer is another relay in view.
type peer struct {
	hasDomain   bool      // from the same CA
	fingerprint string    // in its last Status
	exchangeAt  time.Time // zero = at once
	failures    int       // of exchanges, in a row
}

// Answer takes another relay's status. It returns nil if this relay lacks the domain, or has another CA.
func (c *Client) Answer(theirs Status) *Answer {
	d := c.find(theirs.Domain)
	if d == nil || theirs.CA != c.authority.id {
		return nil
	}
	d.mergeAttempts(theirs.Attempts)
	d.mu.Lock()
	defer d.mu.Unlock()
	answer := &Answer{Attempts: d.attempts, IsClaiming: d.isClaiming}
	differs := theirs.Fingerprint != d.fingerprint()
	if differs && d.current != nil {
		answer.PEM = d.current.text
	}
	p := d.peers[theirs.Relay]
	if p == nil { // follow asks it as soon as it is in view
		return answer
	}
	if differs && theirs.Fingerprint != p.fingerprint {
		p.exchangeAt = time.Time{}
		d.wakeFollow.wake()
	}
	p.hasDomain = true
	p.fingerprint = theirs.Fingerprint
	return answer
}

// fingerprint needs mu.
func (d *domain) fingerprint() string {
	if d.current == nil {
		return ""
	}
	return d.current.fingerprint
}

// relayName returns "" outside a cluster.
func (c *Client) relayName() string {
	if c.Cluster == nil {
		return ""
	}
	own, _ := c.Cluster.Names()
	return own
}

// follow makes the exchanges that are due, until ctx ends: with a relay that has come into view, has
// reported another certificate, or has failed the last exchange.
func (d *domain) follow(ctx context.Context) {
	for ctx.Err() == nil {
		d.exchangeWith(ctx, func(p *peer) bool { return !time.Now().Before(p.exchangeAt) })
		select {
		case <-d.started:
			sleep(ctx, viewInterval, d.wakeFollow)
		default:
			sleep(ctx, startupViewInterval, d.wakeFollow)
		}
	}
}

// A round is the result of exchanges with several relays.
type round struct {
	hasClaim  bool
	hasSilent bool // a relay has not responded
}

func (d *domain) exchangeWithAll(ctx context.Context) round {
	if d.client.Cluster == nil {
		return round{}
	}
	return d.exchangeWith(ctx, func(*peer) bool { return true })
}

// exchangeWith sends this relay's status to the chosen peers at once, and adopts what is newer in their answers.
func (d *domain) exchangeWith(ctx context.Context, isChosen func(*peer) bool) (result round) {
	own, chosen := d.beginExchanges(isChosen)
	var all sync.WaitGroup
	for relay, p := range chosen {
		all.Go(func() {
			answer, err := d.client.Cluster.Exchange(ctx, relay, own)
			if err == nil && answer != nil {
				d.adopt(relay, answer)
			}
			d.mu.Lock()
			defer d.mu.Unlock()
			if err != nil {
				p.exchangeAt = time.Now().Add(doubled(firstExchangeRetry, p.failures, maxExchangeRetry))
				p.failures++
				result.hasSilent = true
				return
			}
			p.failures = 0
			p.hasDomain = answer != nil
			if answer != nil && answer.IsClaiming {
				result.hasClaim = true
			}
		})
	}
	all.Wait()
	return result
}

// beginExchanges updates the peers from the cluster's view, and returns what to send to whom.
func (d *domain) beginExchanges(isChosen func(*peer) bool) (own Status, chosen map[string]*peer) {
	name, others := d.client.Cluster.Names()
	d.mu.Lock()
	defer d.mu.Unlock()
	known := d.peers
	d.peers = map[string]*peer{}
	chosen = map[string]*peer{}
	for _, relay := range others {
		p := cmp.Or(known[relay], &peer{})
		d.peers[relay] = p
		if isChosen(p) {
			p.exchangeAt = time.Now().Add(exchangeInterval) // before the exchange, since news may come during it
			chosen[relay] = p
		}
	}
	own = Status{Relay: name, CA: d.client.authority.id, Domain: d.name, Fingerprint: d.fingerprint(), Attempts: d.attempts}
	return own, chosen
}

func (d *domain) adopt(relay string, answer *Answer) {
	defer d.mergeAttempts(answer.Attempts)
	if len(answer.PEM) == 0 {
		return
	}
	theirs, err := parseCertificate(answer.PEM, d.name)
	switch {
	case err != nil:
		d.log.Warn("ACME certificate not adopted", "peer", relay, "error", err)
	case theirs.isFromFuture():
		d.log.Warn("ACME certificate not adopted", "peer", relay, "error", "it is not valid yet: check this host's clock")
	case !theirs.hasExpired():
		d.install(theirs, relay)
	}
}

// rank returns this relay's place by name, from 0, among the relays that have the domain.
func (d *domain) rank() (rank, relays int) {
	own := d.client.relayName()
	d.mu.Lock()
	defer d.mu.Unlock()
	relays = 1
	for name, p := range d.peers {
		if !p.hasDomain {
			continue
		}
		relays++
		if name < own {
			rank++
		}
	}
	return rank, relays
}
