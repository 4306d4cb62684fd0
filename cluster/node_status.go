package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"freshet/cluster/agree"
)

// Status is the cluster as this relay sees it, for the admin listener and "freshet cluster".
type Status struct {
	Name    string         `json:"name"`
	Cluster string         `json:"cluster"`
	Members []MemberStatus `json:"members"` // in view, or lost within the last hour
	Topics  agree.Counts   `json:"topics"`
	Differ  []string       `json:"other_settings,omitempty"` // relays whose settings differ from this one's, but should not

	OtherFeeds []string `json:"other_feeds,omitempty"` // those of Differ whose feeds or views differ

	FewHubs string `json:"few_hubs,omitempty"` // what it costs that there are edges and fewer than three hubs; none: nothing

	Change *ChangeStatus `json:"last_change,omitempty"` // none: no topic has changed hands here

	Outdated     []string            `json:"outdated,omitempty"`     // see Node.Outdated
	Lacking      map[string][]string `json:"lacking,omitempty"`      // by name, the features of this relay that an older one lacks
	Incompatible map[string]string   `json:"incompatible,omitempty"` // by name, why this relay cannot work with that one
}

// ChangeStatus is an event in which this relay got topics or lost them.
type ChangeStatus struct {
	Time   time.Time `json:"time"`
	Reason string    `json:"reason"` // takeover: the peer had gone; move: it gave them; moved: it got them; fenced, met: it owned them too
	Peer   string    `json:"peer"`   // previous or next owner
	Topics int       `json:"topics"`
}

// MemberStatus is a relay and the link to it. A lost relay has its last addresses.
type MemberStatus struct {
	Name     string      `json:"name"`
	Region   string      `json:"region,omitempty"`
	Role     string      `json:"role"`
	State    string      `json:"state"`           // starting, joining, ready, draining, lost
	Since    *time.Time  `json:"since,omitempty"` // when it was lost
	Gossip   string      `json:"gossip"`
	Links    string      `json:"links"`
	Protocol uint8       `json:"protocol"`          // the oldest version that it speaks
	Version  string      `json:"version,omitempty"` // of its program; none: it announces none
	Link     *LinkStatus `json:"link,omitempty"`    // none: there is no link now, or it is this relay
}

// LinkStatus describes a link.
type LinkStatus struct {
	Since    time.Time `json:"since"`
	Delay    float64   `json:"delay_seconds"`       // round trip
	Quiet    float64   `json:"quiet_seconds"`       // since the peer was last heard
	Ahead    float64   `json:"clock_ahead_seconds"` // the peer's clock minus this one's, less the time that a message takes
	Received uint64    `json:"received_bytes"`
	Sent     uint64    `json:"sent_bytes"`
	Text     uint64    `json:"sent_text_bytes"` // what was sent, before compression
	Pending  int       `json:"pending_bytes"`   // to be sent, before compression
	Links    uint64    `json:"links"`           // number of links to this relay so far

	CongestionControl string `json:"congestion_control,omitempty"` // TCP's algorithm for what this relay sends; none: not known
}

// TopicStatus is what a relay knows of a topic.
type TopicStatus struct {
	Topic     string         `json:"topic"`
	Owner     string         `json:"owner"`
	OwnerLost bool           `json:"owner_lost,omitempty"` // the owner is not in view, and no successor is known
	Standby   string         `json:"standby"`              // empty: there is none, or the owner was not asked
	Role      string         `json:"role"`                 // of this relay: follower, standby, candidate, owner, sealed; none: it does not hold the topic
	Alone     bool           `json:"alone,omitempty"`
	Parent    string         `json:"parent,omitempty"`
	Parents   []RegionParent `json:"regional_parents"`
	Followers []string       `json:"followers"`
	Oldest    string         `json:"oldest"`
	Head      string         `json:"head"`                 // newest event that is visible here
	OwnerHead string         `json:"owner_head,omitempty"` // newest event at the owner
	Ended     bool           `json:"ended,omitempty"`
	Tail      uint64         `json:"uncommitted"`
	Lineage   []SpanStatus   `json:"lineage"`
	Lost      []BranchStatus `json:"lost_branches"` // known to this relay
	Merging   int            `json:"merging,omitempty"`

	Behind  float64   `json:"behind_seconds,omitempty"` // how late its events are here, if viewers are marked for that
	Skipped time.Time `json:"skipped,omitzero"`         // when this edge last skipped events, if that was within a minute

	Subscribers int `json:"subscribers"` // at all relays; filled in by the admin listener
}

// RegionParent is the relay from which the others of a region follow a topic.
type RegionParent struct {
	Region string `json:"region"`
	Relay  string `json:"relay"`
}

// SpanStatus is an epoch of the log.
type SpanStatus struct {
	First string `json:"first"` // position of its first event
}

// BranchStatus is a lost branch: events of an owner that another one had replaced. They are not part of the log.
type BranchStatus struct {
	First string `json:"first"` // position of its first event
	After string `json:"after"` // position in the log before the branch
}

// Status describes the cluster as this relay sees it.
func (n *Node) Status(ctx context.Context) (Status, error) {
	counts, err := n.countTopics(ctx)
	if err != nil {
		return Status{}, err
	}
	var lost []rosterEntry
	s, err := ask(ctx, n, func() Status {
		lost = n.roster.missing(n.now)
		return Status{Name: n.Name, Cluster: n.Cluster, Topics: counts, Change: n.changes.latest}
	})
	if err != nil {
		return Status{}, err
	}
	s.Differ = n.members.othersThat(n.members.hasOtherSettings)
	s.OtherFeeds = n.members.othersThat(n.members.hasOtherFeeds)
	s.Outdated, s.Lacking, s.Incompatible = n.Outdated(), n.lackingFeatures(), n.links.incompatible()
	alive := n.members.Alive()
	s.FewHubs = costOfFewHubs(alive)
	for _, m := range alive {
		s.Members = append(s.Members, MemberStatus{
			Name: m.Name, Region: m.Region, Role: m.Role.String(), State: m.State.String(), Gossip: m.Gossip, Links: m.Link,
			Protocol: m.Protocol, Version: m.Version, Link: n.links.status(m.Name),
		})
	}
	for _, m := range lost {
		if slices.ContainsFunc(alive, func(x Member) bool { return x.Name == m.Name }) {
			continue // it has just come back
		}
		s.Members = append(s.Members, MemberStatus{
			Name: m.Name, Region: m.Region, Role: m.Role.String(), State: "lost", Since: &m.lostSince, Gossip: m.Gossip, Links: m.Link, Protocol: m.Protocol,
			Version: m.Version,
		})
	}
	slices.SortFunc(s.Members, func(a, b MemberStatus) int { return strings.Compare(a.Name, b.Name) })
	return s, nil
}

// Topic describes a topic as this relay knows it; ok is false if it does not. See TopicAnywhere.
func (n *Node) Topic(ctx context.Context, topic string) (s TopicStatus, ok bool, err error) {
	type found struct {
		agree.Description
		ok      bool
		skipped time.Time
	}
	f, err := ask(ctx, n, func() found {
		d, ok := n.relay.Describe(topic)
		return found{d, ok, n.lag.lastSkip(topic)}
	})
	if err != nil || !f.ok {
		return TopicStatus{}, false, err
	}
	s = TopicStatus{
		Topic: topic, Owner: f.Owner, Standby: f.Standby, Role: f.Role, Alone: f.Alone, Parent: f.Parent,
		Followers: append([]string{}, f.Followers...), Oldest: f.Oldest.String(), Head: f.Head.String(), Ended: f.Ended, Tail: f.Tail, Merging: f.Merging,
		Parents: []RegionParent{}, Lineage: []SpanStatus{}, Lost: []BranchStatus{}, // empty lists in JSON, not null
	}
	s.Behind, s.Skipped = f.Behind.Seconds(), f.skipped
	for _, b := range f.Lost {
		s.Lost = append(s.Lost, BranchStatus{First: agree.Position{Epoch: b.Epoch, Seq: b.First}.String(), After: b.After.String()})
	}
	for _, span := range f.Lineage {
		s.Lineage = append(s.Lineage, SpanStatus{First: agree.Position{Epoch: span.Epoch, Seq: span.First}.String()})
	}
	byRegion := map[string][]agree.Member{}
	for _, m := range n.members.Alive() {
		byRegion[m.Region] = append(byRegion[m.Region], m.Member)
	}
	for region, members := range byRegion {
		if list := agree.Regional(topic, region, members); len(list) > 0 {
			s.Parents = append(s.Parents, RegionParent{region, list[0].Name})
		}
	}
	slices.SortFunc(s.Parents, func(a, b RegionParent) int { return strings.Compare(a.Region, b.Region) })
	return s, true, nil
}
