package agree

import (
	"cmp"
	"slices"
)

// Features is a set of abilities that a relay declares, in gossip and when it opens a link. A relay
// skips the fields and messages that it does not know, so whatever must not be skipped is a feature,
// and is used only with peers that declare it.
type Features uint64

// A released feature never changes its bit or its meaning.
const (
	// FeatureExtendedNames is topic names with characters other than A-Z a-z 0-9 . _ ~ - /.
	FeatureExtendedNames Features = 1 << iota
	// FeatureStateParts is a large state that is copied in parts.
	FeatureStateParts
	// FeatureWatched is a follower's report of whether a topic has subscribers.
	FeatureWatched
	// FeatureSnapshots is a publisher's snapshot, which the owner compares with the state.
	FeatureSnapshots
	// featureRecollections is the answer to a relay that returns with an old disk.
	featureRecollections
	// FeatureSkipping is an edge that goes on from the state: when it cannot keep up, and at first.
	FeatureSkipping
)

// featureNames has the name of each feature, by bit.
var featureNames = []string{
	"extended topic names", "state in parts", "watched topics", "published snapshots", "checks of old disks", "skipping at edges",
}

// protocol2Features are those of release 0.2.0, which declares none.
const protocol2Features = FeatureExtendedNames | FeatureStateParts | FeatureWatched

// SupportedFeatures returns the features of this release.
func SupportedFeatures() Features { return 1<<len(featureNames) - 1 }

// Names lists the features in f that this release knows.
func (f Features) Names() (names []string) {
	for bit, name := range featureNames {
		if f&(1<<bit) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// features returns what a peer has declared on its link or, without one, in gossip. The link counts
// first, because gossip may still describe the peer's previous process.
func (p *peer) features() Features {
	switch {
	case p.protocol() < Protocol2:
		return 0
	case p.link == linkUp && p.negotiated != 0:
		return p.declared | protocol2Features
	case p.MaxProtocol == 0:
		return SupportedFeatures()
	}
	return p.Features | protocol2Features
}

// Declared records the features that a peer named when it opened a link. Call it after Negotiated.
func (r *Relay) Declared(name string, features Features) {
	if p := r.peers[name]; p != nil {
		p.declared = features
	}
}

// supports reports whether a relay has all of these features.
func (r *Relay) supports(name string, features Features) bool {
	p := r.peers[name]
	return p != nil && p.features()&features == features
}

// An OlderRelay is a peer that lacks features of this release.
type OlderRelay struct {
	Name  string
	Lacks Features
}

// OlderRelays lists by name the relays, in view or connected, that lack a feature. The list is
// cached until the view changes, and must not be modified.
func (r *Relay) OlderRelays() []OlderRelay {
	if r.older.at != r.views {
		r.older = olderList{at: r.views}
		for name, p := range r.peers {
			if lacks := SupportedFeatures() &^ p.features(); lacks != 0 {
				r.older.relays = append(r.older.relays, OlderRelay{name, lacks})
			}
		}
		slices.SortFunc(r.older.relays, func(a, b OlderRelay) int { return cmp.Compare(a.Name, b.Name) })
	}
	return r.older.relays
}

type olderList struct {
	at     uint64 // r.views when it was made
	relays []OlderRelay
}

// Lacking returns the names of the relays that lack any of these features.
func Lacking(relays []OlderRelay, features Features) (names []string) {
	for _, r := range relays {
		if r.Lacks&features != 0 {
			names = append(names, r.Name)
		}
	}
	return names
}

// Outdated lists by name the relays in view or connected that speak only protocol 1.
func (r *Relay) Outdated() []string { return Lacking(r.OlderRelays(), protocol2Features) }
