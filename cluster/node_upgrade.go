package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// Outdated lists by name the relays that speak only link protocol 1. It never blocks. The list
// must not be modified.
func (n *Node) Outdated() []string {
	if names := n.outdated.Load(); names != nil {
		return *names
	}
	return nil
}

// RequireUpgraded returns a *Refusal with status 503 that names the outdated relays, or nil if
// there is none. feature is the subject of its message, such as "a topic name with a colon". It
// never blocks.
func (n *Node) RequireUpgraded(feature string) error {
	names := n.Outdated()
	if len(names) == 0 {
		return nil
	}
	return &Refusal{
		Status: http.StatusServiceUnavailable,
		Reason: fmt.Sprintf("%s is not available until every relay is upgraded: an older release runs on %s",
			feature, abbreviate(names, 5)),
	}
}

// updateOutdated copies the protocol's list for Outdated. relayMu is held.
func (n *Node) updateOutdated() {
	if slices.Equal(n.relay.Outdated(), n.Outdated()) {
		return
	}
	names := n.relay.Outdated()
	n.outdated.Store(&names)
}

// abbreviate joins up to limit names, and counts the rest.
func abbreviate(names []string, limit int) string {
	if len(names) <= limit {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}
