package node

import (
	"context"
	"slices"

	"freshet/cmd/freshet/config"
)

// settingSums has a hash for each setting that relays compare. Gossip says only that two relays differ;
// these say in what. They stay between relays, since some settings are secrets.
type settingSums struct {
	Shared map[string]uint64 `json:"shared"` // by key; a setting with its default is absent
	Feeds  uint64            `json:"feeds"`  // 0 at an edge, which reads none

	isPublic bool // anybody may read every topic; known only of this relay
}

func sumSettings(c *config.Config) settingSums {
	withoutViews := *c
	withoutViews.Views = nil
	isPublic := !restrictsReading(c.Access) || slices.Contains(c.Access.Public, "*")
	return settingSums{Shared: c.SharedSums(), Feeds: feedSettings(&withoutViews), isPublic: isPublic}
}

// differences returns the sorted keys of the settings that differ.
func (s settingSums) differences(other settingSums) (keys []string) {
	for _, sums := range []map[string]uint64{s.Shared, other.Shared} {
		for key := range sums {
			if s.Shared[key] != other.Shared[key] {
				keys = append(keys, key)
			}
		}
	}
	if s.Feeds != 0 && other.Feeds != 0 && s.Feeds != other.Feeds {
		keys = append(keys, "feeds")
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// differingKeys returns, for each of these relays that responds, the settings in which it differs from this one.
func (m *membership) differingKeys(ctx context.Context, relays []string) map[string][]string {
	isListed := func(relay string) (struct{}, bool) { return struct{}{}, slices.Contains(relays, relay) }
	byRelay := map[string][]string{}
	for relay, sums := range settingsQuestion.AskEach(ctx, m.Node, isListed) {
		if keys := m.sums.Load().differences(sums); len(keys) > 0 {
			byRelay[relay] = keys
		}
	}
	return byRelay
}
