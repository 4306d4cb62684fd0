package main

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/config"
)

var clusterCommand = &cli.Command{
	Name:    "cluster",
	Args:    "[topic NAME]",
	Summary: "show a cluster, or the state of a topic in it",
	Details: cli.AdminHelp + `

Without arguments: the members that the relay knows by gossip, and its links to them.
DELAY is the round-trip time. QUIET is the time since the last message, normally under a
second. LAG is the send backlog in bytes. UP is how long the link has lasted. TCP is the
congestion control with which this relay sends, which should be bbr between regions. Lost
members are shown for an hour. Below the table are the version of each relay, and an error for
each relay whose release is incompatible.

With "topic NAME": the topic's owner and standby, the relay of each region that the others
there follow, the subscribers at all relays, whether the topic has ended, what is kept, and
where each epoch of its log begins. You can ask any relay; it asks the others.`,
	Define: func(flags *flag.FlagSet) cli.Action {
		admin := cli.DefineAdmin(flags)
		asJSON := flags.Bool("json", false, "print the JSON response")
		return func(ctx context.Context, t *cli.Terminal, args []string) error {
			path, topic := "/cluster", ""
			if len(args) > 0 {
				if args[0] != "topic" {
					return cli.Misuse("takes nothing, or topic NAME, not %q", args[0])
				}
				var err error
				if topic, err = cli.OnlyTopic(args[1:]); err != nil {
					return err
				}
				path = "/cluster/topics/" + topic
			}
			switch {
			case *asJSON:
				return admin.Get(ctx, t, path, t.Stdout)
			case topic != "":
				var s cluster.TopicStatus
				if err := admin.Get(ctx, t, path, &s); err != nil {
					return err
				}
				return writeTopic(t.Stdout, s)
			}
			var s clusterStatus
			if err := admin.Get(ctx, t, path, &s); err != nil {
				return err
			}
			return writeCluster(t.Stdout, s, time.Now())
		}
	},
}

// clusterStatus is the response to GET /cluster.
type clusterStatus struct {
	cluster.Status
	DifferingKeys map[string][]string `json:"other_settings_keys"` // by relay; those before 0.7.0 do not tell
}

// writeCluster prints the members as a table, and below it how many topics the relay has.
func writeCluster(w io.Writer, s clusterStatus, now time.Time) error {
	var table, text bytes.Buffer
	rows := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(rows, "NAME\tREGION\tROLE\tSTATE\tGOSSIP\tLINK\tDELAY\tQUIET\tLAG\tUP\tTCP")
	for _, m := range s.Members {
		link := "none\t\t\t\t\t"
		switch {
		case m.Name == s.Name:
			link = "(this)\t\t\t\t\t"
		case m.Since != nil:
			link = fmt.Sprintf("none, lost %v ago\t\t\t\t\t", now.Sub(*m.Since).Round(time.Second))
		case m.Link != nil:
			link = fmt.Sprintf("%s\t%v\t%v\t%v\t%v\t%s", m.Links, seconds(m.Link.Delay, 10*time.Microsecond),
				seconds(m.Link.Quiet, 10*time.Millisecond), config.Bytes(m.Link.Pending), now.Sub(m.Link.Since).Round(time.Second),
				cmp.Or(m.Link.CongestionControl, "-"))
		}
		fmt.Fprintf(rows, "%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, cmp.Or(m.Region, "-"), m.Role, m.State, m.Gossip, link)
	}
	rows.Flush() // into memory
	for line := range strings.Lines(table.String()) {
		fmt.Fprintln(&text, strings.TrimRight(line, " \n"))
	}
	at := s.Name
	if s.Cluster != "" {
		at += " of " + s.Cluster
	}
	c := s.Topics
	fmt.Fprintf(&text, "\n%s has %s: owns %d, stands by for %d\n", at, count(c.Topics, "topic"), c.Owned, c.Standby)
	if c.Alone > 0 {
		fmt.Fprintf(&text, "owned without a standby, since no other relay may own topics: %d\n", c.Alone)
	}
	if c.Unsafe > 0 {
		fmt.Fprintf(&text, "owned, and waiting for a standby: %d\n", c.Unsafe)
	}
	if c.Lost > 0 {
		fmt.Fprintf(&text, "without an owner: %d\n", c.Lost)
	}
	if c.Backlog > 0 {
		fmt.Fprintf(&text, "backlog, waiting for their turn to be repaired or moved: %d\n", c.Backlog)
	}
	if s.FewHubs != "" {
		fmt.Fprintf(&text, "warning: %s\n", printable(s.FewHubs))
	}
	if len(s.Differ) > 0 {
		fmt.Fprintf(&text, "settings differ from those of %s\n", strings.Join(s.Differ, ", "))
	}
	for _, name := range slices.Sorted(maps.Keys(s.DifferingKeys)) {
		fmt.Fprintf(&text, "  %s: %s\n", name, printable(strings.Join(s.DifferingKeys[name], ", ")))
	}
	if len(s.OtherFeeds) > 0 {
		fmt.Fprintf(&text, "feeds or views differ from those of %s\n", strings.Join(s.OtherFeeds, ", "))
	}
	if s.Change != nil {
		fmt.Fprintf(&text, "%v ago it %s\n", now.Sub(s.Change.Time).Round(time.Second), changeText(*s.Change))
	}
	writeVersions(&text, s.Status)
	_, err := text.WriteTo(w)
	return err
}

// compareVersions orders versions by their leading numbers, so that 0.9.0 precedes 0.10.0, and then as text.
func compareVersions(a, b string) int {
	numbers := func(version string) []int {
		n := make([]int, 3)
		_, _ = fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &n[0], &n[1], &n[2]) // missing ones are 0
		return n
	}
	return cmp.Or(slices.Compare(numbers(a), numbers(b)), cmp.Compare(a, b))
}

// writeVersions prints which relays run each version, and which are outdated or incompatible.
func writeVersions(w io.Writer, s cluster.Status) {
	byVersion := map[string][]string{}
	for _, m := range s.Members {
		if strings.Contains(m.Version, "48b57de") { // that release knows only its commit
			m.Version = "0.2.0"
		}
		if m.Version != "" && m.Since == nil {
			byVersion[m.Version] = append(byVersion[m.Version], m.Name)
		}
	}
	for _, version := range slices.SortedFunc(maps.Keys(byVersion), compareVersions) {
		fmt.Fprintf(w, "version %s: %s\n", strings.Trim(strconv.Quote(version), `"`), strings.Join(byVersion[version], ", "))
	}
	if len(s.Outdated) > 0 {
		fmt.Fprintf(w, "version 0.1.0: %s (some features wait for their upgrade)\n", strings.Join(s.Outdated, ", "))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Lacking)) {
		if !slices.Contains(s.Outdated, name) {
			fmt.Fprintf(w, "waiting for the upgrade of %s: %s\n", name, strings.Join(s.Lacking[name], ", "))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Incompatible)) {
		fmt.Fprintf(w, "error: %s runs an incompatible release: %s\n", name, s.Incompatible[name])
	}
}

// changeText describes how topics came to the relay or left it.
func changeText(c cluster.ChangeStatus) string {
	topics := count(c.Topics, "topic")
	switch c.Reason {
	case "takeover":
		return "took over " + topics + " from " + c.Peer + ", which was lost"
	case "move":
		return "was given " + topics + " by " + c.Peer
	case "moved":
		return "gave " + topics + " to " + c.Peer
	}
	return "yielded " + topics + " to " + c.Peer
}

func seconds(s float64, to time.Duration) time.Duration {
	return time.Duration(s * float64(time.Second)).Round(to)
}

// positionOrNone returns "none" for the position of no event.
func positionOrNone(position string) string {
	if position == (agree.Position{}).String() {
		return "none"
	}
	return position
}

// count returns "1 topic" or "2 topics".
func count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// writeTopic prints what a relay knows of a topic, a line for each fact.
func writeTopic(w io.Writer, s cluster.TopicStatus) error {
	rows := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fact := func(name, format string, args ...any) { fmt.Fprintf(rows, name+"\t"+format+"\n", args...) }
	fact("topic", "%s", s.Topic)
	if s.OwnerLost {
		fact("owner", "none: it was %s, which is lost", s.Owner)
	} else {
		fact("owner", "%s", cmp.Or(s.Owner, "not known here"))
	}
	switch {
	case s.Alone:
		fact("standby", "none: no other relay may own it")
	case s.Standby != "":
		fact("standby", "%s", s.Standby)
	default:
		fact("standby", "none yet, or not known")
	}
	fact("this relay", "%s", s.Role)
	if s.Parent != "" {
		fact("follows", "%s", s.Parent)
	}
	for _, p := range s.Parents {
		fact("regional parent", "%s (%s)", p.Relay, cmp.Or(p.Region, "no region"))
	}
	if len(s.Followers) > 0 {
		fact("followed by", "%s", strings.Join(s.Followers, ", "))
	}
	fact("subscribers", "%d", s.Subscribers)
	if s.Ended {
		fact("ended", "yes: subscribers are told to stop, publishers are refused")
	}
	fact("oldest kept", "%s", positionOrNone(s.Oldest))
	fact("newest", "%s", positionOrNone(s.Head))
	if s.OwnerHead != "" && s.OwnerHead != s.Head {
		fact("newest at the owner", "%s", s.OwnerHead)
	}
	if s.Tail > 0 {
		fact("not committed yet", "%d", s.Tail)
	}
	if s.Merging > 0 {
		fact("waiting for a merge", "%d", s.Merging)
	}
	lineage := make([]string, len(s.Lineage))
	for i, span := range s.Lineage {
		lineage[i] = span.First
	}
	fact("lineage", "%s", cmp.Or(strings.Join(lineage, " > "), "none"))
	return rows.Flush()
}
