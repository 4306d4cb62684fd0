package node

import (
	"context"
	"net/http"
	"slices"

	"freshet/cluster"
	"freshet/cmd/freshet/feeds"
	"freshet/cmd/freshet/internal/views"
	"freshet/relay"
)

// TopLines is how many topics and clients a Census lists.
const TopLines = 15

// Censuses has the Census of each relay, by name.
type Censuses map[string]Census

// A Census says how busy a relay is.
type Census struct {
	relay.Census
	Region string         `json:"region"`
	Feeds  []feeds.Census `json:"feeds"` // the feeds that it pulls
	Views  []views.Census `json:"views,omitempty"`

	Version string `json:"version,omitempty"`
	Memory  int    `json:"memory"` // bytes that count towards MemoryLimit

	// Missing has the members that are lost or did not respond. Only the relay that was asked sets it.
	Missing []cluster.MemberStatus `json:"missing,omitempty"`
}

func (n *Node) census() Census {
	return Census{
		Census: n.relay.Census(TopLines), Region: n.member.Region, Feeds: n.feeds.Census(), Views: n.views.Census(),
		Version: n.member.Version, Memory: n.memoryUsed(),
	}
}

// serveTop answers with the Censuses of all relays.
func (n *Node) serveTop(w http.ResponseWriter, r *http.Request) {
	own := n.census()
	all := Censuses{"relay": own}
	if !n.member.Alone {
		all = censusQuestion.AskAll(r.Context(), n.member.Node, struct{}{})
		own.Missing = n.missingFrom(r.Context(), all)
		all[n.member.Name] = own
	}
	writeJSON(w, http.StatusOK, all)
}

// missingFrom returns the other members that have no census. One that is draining is not missed: it
// stops responding shortly before it leaves.
func (n *Node) missingFrom(ctx context.Context, all Censuses) []cluster.MemberStatus {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	status, _ := n.member.Status(ctx) // it fails only if this relay has left the cluster, which Ready says
	return slices.DeleteFunc(status.Members, func(m cluster.MemberStatus) bool {
		_, hasResponded := all[m.Name]
		return hasResponded || m.Name == n.member.Name || m.State == "draining"
	})
}
