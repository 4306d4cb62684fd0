package relay

import (
	"fmt"

	"freshet/ringbuf"
)

// A policy has the settings that Reload replaces together.
type policy struct {
	sharing           *sharing
	uncompressed      []string // Compress.Except
	compressesSockets bool     // Compress.WebSocket
	logRequests       float64
	logAuthenticated  bool
	adminToken        string
	memory            int // Limits.Memory
	cdnVary           bool
}

func newPolicy(c *Config) *policy {
	return &policy{
		sharing:           newSharing(c),
		uncompressed:      c.Compress.Except,
		compressesSockets: c.Compress.WebSocket,
		logRequests:       c.LogRequests,
		logAuthenticated:  c.LogAuthenticated,
		adminToken:        c.AdminToken,
		memory:            c.Limits.Memory,
		cdnVary:           c.CDNVary,
	}
}

// Reload applies some settings of another Config: Access, AdminToken, Origins, CDNVary,
// Compress.Except, Compress.WebSocket, LogRequests, LogAuthenticated, and of Limits Connections,
// Handshakes, Subscribers, Publishes and AddressShare. Streams continue, unless what admitted them no
// longer holds. If Topics.Rules is set, it applies them and Limits.Memory, too.
// After an error nothing has changed. Calls must not overlap.
func (r *Relay) Reload(c Config) error {
	configured := c.Limits
	c, err := c.withDefaults()
	if err != nil {
		return err
	}
	if err := r.checkRules(c.Topics.Rules); err != nil {
		return err
	}
	if err := r.access.Reload(c.Access); err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	if c.Topics.Rules == nil {
		c.Limits.Memory = r.policy.Load().memory
	}
	r.policy.Store(newPolicy(&c))
	r.checkLogins()
	r.inviteReports()
	l := r.config.Limits
	l.Connections, l.Subscribers, l.Publishes, l.AddressShare = c.Limits.Connections, c.Limits.Subscribers, c.Limits.Publishes, c.Limits.AddressShare
	l.Memory, l.Handshakes = c.Limits.Memory, c.Limits.Handshakes
	r.connections.Resize(l.Connections, l.AddressShare)
	r.limitQUIC(configured, l)
	r.admission.resize(&l, r.connections)
	r.topics.SetAddressShare(l.AddressShare)
	r.interest.SetShare(l.AddressShare)
	for _, e := range r.engines {
		e.SetAddressShare(l.AddressShare)
		if listening, ok := e.(handshakingEngine); ok {
			listening.SetHandshakes(l.Handshakes, l.AddressShare)
		}
	}
	if c.Topics.Rules != nil {
		r.topics.Retain(c.Topics.Rules, l.Memory)
	}
	r.metrics.setLimits(l)
	return nil
}

func (r *Relay) checkRules(rules *ringbuf.Rules) error {
	if rules != nil && r.logs.retainer == nil {
		return fmt.Errorf("relay: Topics.Rules is set, but Logs (%T) is not a topic.Retainer", r.config.Logs)
	}
	return nil
}
