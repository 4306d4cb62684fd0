package node

import (
	"context"
	"slices"
	"time"

	"freshet/cmd/freshet/config"
)

const (
	accessCheckInterval = 5 * time.Second
	accessErrorInterval = time.Minute
)

// watchAccess logs an error while this relay serves to anybody what another one protects.
func (m *membership) watchAccess(ctx context.Context) {
	for wait := accessCheckInterval; !m.Alone; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		wait = accessCheckInterval
		stricter := m.stricterPeers(ctx)
		if len(stricter) > 0 {
			m.Log.Error("all topics are public at this relay, but others restrict reading: give all relays the same access settings",
				"relays", stricter)
			wait = accessErrorInterval
		}
	}
}

// stricterPeers lists the relays that restrict reading, if this one does not.
func (m *membership) stricterPeers(ctx context.Context) (relays []string) {
	own := m.sums.Load()
	if !own.isPublic {
		return nil
	}
	differing := m.DifferingPeers()
	differs := func(relay string) (struct{}, bool) { return struct{}{}, slices.Contains(differing, relay) }
	for relay, sums := range settingsQuestion.AskEach(ctx, m.Node, differs) {
		if sums.isStricterThan(*own) {
			relays = append(relays, relay)
		}
	}
	slices.Sort(relays)
	return relays
}

// isStricterThan compares a peer with a relay whose topics are all public. It goes by the hashes,
// which older releases send too.
func (s settingSums) isStricterThan(public settingSums) bool {
	const key = "access.public"
	open := config.Default()
	open.Access.Public = []string{"*"}
	patterns, hasPatterns := s.Shared[key]
	opensAll := hasPatterns && (patterns == open.SharedSums()[key] || patterns == public.Shared[key])
	hasLogins := s.Shared["access.secret"] != 0 || s.Shared["access.keys"] != 0 || s.Shared["access.ask"] != 0
	return hasLogins && !opensAll
}
