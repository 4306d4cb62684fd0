package main

import (
	"strings"
	"testing"
	"time"

	"freshet/cluster"
	"freshet/cluster/agree"
)

func TestWriteCluster(t *testing.T) {
	now := time.Date(2026, 11, 21, 15, 0, 0, 0, time.UTC)
	lost := now.Add(-9 * time.Second)
	var out strings.Builder
	status := cluster.Status{
		Name: "a", Cluster: "test", Topics: agree.Counts{Topics: 7, Owned: 3, Standby: 2, Alone: 1, Lost: 2, Backlog: 1},
		FewHubs: "with one hub",
		Members: []cluster.MemberStatus{
			{Name: "a", Region: "north", Role: "any", State: "ready", Gossip: "127.0.0.1:7946", Links: "127.0.0.1:7947"},
			{Name: "beta", Role: "hub", State: "draining", Gossip: "127.0.0.1:7948", Links: "127.0.0.1:7949", Link: &cluster.LinkStatus{
				Since: now.Add(-90 * time.Second), Delay: 0.00042, Quiet: 0.123, Pending: 2048, CongestionControl: "bbr",
			}},
			{Name: "c", Role: "edge", State: "starting", Gossip: "127.0.0.1:7950"},
			{Name: "d", Role: "any", State: "lost", Since: &lost, Gossip: "127.0.0.1:7952", Links: "127.0.0.1:7953"},
		},
		Differ: []string{"beta", "c"},
		Change: &cluster.ChangeStatus{Time: now.Add(-6 * time.Second), Reason: "takeover", Peer: "d", Topics: 2},
	}
	err := writeCluster(&out, clusterStatus{status, map[string][]string{"c": {"cors.origins", "topics.keys"}}}, now)
	want := `NAME  REGION  ROLE  STATE     GOSSIP          LINK               DELAY  QUIET  LAG   UP     TCP
a     north   any   ready     127.0.0.1:7946  (this)
beta  -       hub   draining  127.0.0.1:7948  127.0.0.1:7949     420µs  120ms  2KiB  1m30s  bbr
c     -       edge  starting  127.0.0.1:7950  none
d     -       any   lost      127.0.0.1:7952  none, lost 9s ago

a of test has 7 topics: owns 3, stands by for 2
owned without a standby, since no other relay may own topics: 1
without an owner: 2
backlog, waiting for their turn to be repaired or moved: 1
warning: with one hub
settings differ from those of beta, c
  c: cors.origins, topics.keys
6s ago it took over 2 topics from d, which was lost
`
	if err != nil || out.String() != want {
		t.Errorf("%v\n%s\nwant\n%s", err, out.String(), want)
	}
}

func TestWriteClusterOfOneTopic(t *testing.T) {
	var out strings.Builder
	err := writeCluster(&out, clusterStatus{Status: cluster.Status{Name: "b", Topics: agree.Counts{Topics: 1, Standby: 1}}}, time.Now())
	if want := "\nb has 1 topic: owns 0, stands by for 1\n"; err != nil || !strings.HasSuffix(out.String(), want) {
		t.Errorf("%v, %q, want the end %q", err, out.String(), want)
	}
}

func TestChangeText(t *testing.T) {
	for reason, want := range map[string]string{
		"takeover": "took over 1 topic from b, which was lost",
		"move":     "was given 1 topic by b",
		"moved":    "gave 1 topic to b",
		"fenced":   "yielded 1 topic to b",
		"met":      "yielded 1 topic to b",
	} {
		if got := changeText(cluster.ChangeStatus{Reason: reason, Peer: "b", Topics: 1}); got != want {
			t.Errorf("%s: %q, want %q", reason, got, want)
		}
	}
}

func TestWriteTopic(t *testing.T) {
	for _, c := range []struct {
		status cluster.TopicStatus
		want   string
	}{
		{cluster.TopicStatus{
			Topic: "scores/match-42", Owner: "a", Standby: "b", Role: "owner", Followers: []string{"b", "c"}, Oldest: "1-1", Head: "2-9", Tail: 3, Subscribers: 1234,
			Parents: []cluster.RegionParent{{Region: "", Relay: "a"}, {Region: "north", Relay: "c"}},
			Lineage: []cluster.SpanStatus{{First: "1-1"}, {First: "2-5"}},
		}, `topic              scores/match-42
owner              a
standby            b
this relay         owner
regional parent    a (no region)
regional parent    c (north)
followed by        b, c
subscribers        1234
oldest kept        1-1
newest             2-9
not committed yet  3
lineage            1-1 > 2-5
`},
		{cluster.TopicStatus{Topic: "t", Owner: "a", Role: "follower", Parent: "b", Oldest: "1-1", Head: "1-2", OwnerHead: "1-4"}, `topic                t
owner                a
standby              none yet, or not known
this relay           follower
follows              b
subscribers          0
oldest kept          1-1
newest               1-2
newest at the owner  1-4
lineage              none
`},
		{cluster.TopicStatus{Topic: "t", Owner: "a", Standby: "b", Role: "owner", Oldest: "1-2", Head: "1-2", Ended: true}, `topic        t
owner        a
standby      b
this relay   owner
subscribers  0
ended        yes: subscribers are told to stop, publishers are refused
oldest kept  1-2
newest       1-2
lineage      none
`},
		{cluster.TopicStatus{Topic: "t", Owner: "a", OwnerLost: true, Role: "follower", Oldest: "1-2", Head: "1-2"}, `topic        t
owner        none: it was a, which is lost
standby      none yet, or not known
this relay   follower
subscribers  0
oldest kept  1-2
newest       1-2
lineage      none
`},
		{cluster.TopicStatus{Topic: "t", Owner: "a", Standby: "b", Role: "owner", Oldest: "0-0", Head: "1-2"}, `topic        t
owner        a
standby      b
this relay   owner
subscribers  0
oldest kept  none
newest       1-2
lineage      none
`},
	} {
		var out strings.Builder
		if err := writeTopic(&out, c.status); err != nil || out.String() != c.want {
			t.Errorf("%v\n%s\nwant\n%s", err, out.String(), c.want)
		}
	}
}

func TestWriteVersions(t *testing.T) {
	var out strings.Builder
	writeVersions(&out, cluster.Status{
		Members:      []cluster.MemberStatus{{Name: "a", Version: "v2"}, {Name: "b"}, {Name: "c", Version: "v2"}, {Name: "d", Version: "v9\x1b"}, {Name: "e", Version: "v0.0.0-20261225115617-48b57de05171"}},
		Outdated:     []string{"b"},
		Lacking:      map[string][]string{"b": {"x", "y", "z"}, "c": {"y", "z"}},
		Incompatible: map[string]string{"d": "it speaks link protocol 9, this relay speaks 1 to 2"},
	})
	want := `version 0.2.0: e
version v2: a, c
version v9\x1b: d
version 0.1.0: b (some features wait for their upgrade)
waiting for the upgrade of c: y, z
error: d runs an incompatible release: it speaks link protocol 9, this relay speaks 1 to 2
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

func TestWriteVersionsSortsByNumber(t *testing.T) {
	var status cluster.Status
	var want, out strings.Builder
	for _, version := range []string{"devel", "0.9.0", "0.9.2", "0.9.10", "0.10.0", "0.11.0-rc1", "0.11.0-rc2", "2.0.0", "10.0.0"} {
		status.Members = append(status.Members, cluster.MemberStatus{Name: "a", Version: version})
		want.WriteString("version " + version + ": a\n")
	}
	writeVersions(&out, status)
	if out.String() != want.String() {
		t.Errorf("got\n%swant\n%s", &out, &want)
	}
}
