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
	"strings"
	"text/tabwriter"
	"time"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/feeds"
	"freshet/cmd/freshet/node"
	"freshet/relay/clients"
	"freshet/relay/push"
	"freshet/relay/topic"
)

var topCommand = &cli.Command{
	Name:    "top",
	Summary: "show live load across the cluster",
	Details: `Shows each relay and region, the busiest topics and clients, the slowest clients, and limit hits. On
a terminal it refreshes every two seconds; otherwise it prints once. Rates are those of the last two seconds.

DELAY is the mean latency from commit to delivery; a region has that of its slowest relay. FULL is how
much is in use of limits.connections or limits.subscribers, whichever is fuller. STATE names what is
wrong: lost, no response, slow to respond, late (by a second or more), congested (the network is too
narrow for the viewers), nearly full (from 80%), or unreachable (all relays of a region). It also counts
the new connections that are waiting for a handshake.

LAG is how long a feed's oldest message has waited for its commit, or the feed for a connection.
EVENT DELAY is the age of its newest items at their commit, if it has event_time.
STATUS is up, connecting or down; a template has that of its worst topic.

A costly client sends requests that search much and return little. CPU is the excess work as a
percentage of one core, over about ten seconds. Beyond limits.address_share the client is throttled.

` + cli.AdminHelp + `
The admin listener serves the same as a dashboard at /, and as JSON at /top.`,
	Define: func(flags *flag.FlagSet) cli.Action {
		admin := cli.DefineAdmin(flags)
		return cli.WithoutArguments(func(ctx context.Context, t *cli.Terminal) error { return watchTop(ctx, t, admin) })
	},
}

const topEvery = 2 * time.Second

func watchTop(ctx context.Context, t *cli.Terminal, admin *cli.Admin) error {
	var before node.Censuses
	for {
		var now node.Censuses
		if err := admin.Get(ctx, t, "/top", &now); err != nil {
			return err
		}
		if before != nil {
			text := describeTop(before, now)
			if t.Screen {
				text = "\x1b[H\x1b[J" + text // over what was there
			}
			if _, err := io.WriteString(t.Stdout, text); err != nil || !t.Screen {
				return err
			}
		}
		before = now
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(topEvery):
		}
	}
}

// describeTop returns tables of what happened between two censuses.
func describeTop(before, now node.Censuses) string {
	var text bytes.Buffer
	table := func(head string, rows []string) {
		if len(rows) == 0 {
			return
		}
		w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, head)
		for _, row := range rows {
			fmt.Fprintln(w, row)
		}
		w.Flush() // into memory
		fmt.Fprintln(&text)
	}
	names := slices.Sorted(maps.Keys(now))
	var clients []string
	var pulled []pulledFeed
	refused := map[string]uint64{}
	for _, name := range names {
		c, old := now[name], before[name]
		for _, f := range c.Feeds {
			pulled = append(pulled, pulledFeed{f, name})
		}
		for l, n := range c.Refused {
			refused[l] += n - min(n, old.Refused[l])
		}
	}
	relays := relayLoads(before, now)
	table("RELAY\tVIEWERS\tDELIVERIES/S\tBYTES/S\tDELAY\tTOPICS\tFULL\tREGION\tSTATE", relayRows(relays))
	table("REGION\tREADY\tVIEWERS\tDELAY\tFULL\tSTATE", regionRows(relays))

	var topics []string
	for _, t := range busiest(before, now) {
		topics = append(topics, fmt.Sprintf("%s\t%s\t%.1f", t.name, thousands(uint64(t.viewers)), t.events))
	}
	table("TOPIC\tVIEWERS\tEVENTS/S", topics)
	table("FEED\tLAG\tEVENT DELAY\tREAD BY\tSTATUS", feedRows(pulled))

	var slow []push.Slow
	at := map[push.Slow]string{}
	for _, name := range names {
		for _, s := range now[name].Slow {
			slow, at[s] = append(slow, s), name
		}
	}
	var waiting []string
	for _, s := range push.Slowest(slow, node.TopLines) {
		waiting = append(waiting, fmt.Sprintf("%s\t%s\t%v\t%s", s.Client, cmp.Or(s.Topic, "-"), seconds(s.Seconds, time.Second/10), at[s]))
	}
	table("SLOW CLIENT\tTOPIC\tTAKES NOTHING FOR\tAT", waiting)

	type share struct {
		relay, client string
		viewers       int
	}
	var shares []share
	for _, name := range names {
		for _, c := range now[name].Clients {
			shares = append(shares, share{name, strings.TrimSuffix(c.Client.String(), "/32"), c.Taken})
		}
	}
	slices.SortStableFunc(shares, func(a, b share) int { return cmp.Compare(b.viewers, a.viewers) })
	for _, s := range shares[:min(node.TopLines, len(shares))] {
		clients = append(clients, fmt.Sprintf("%s\t%s\t%s", s.client, thousands(uint64(s.viewers)), s.relay))
	}
	table("CLIENT\tVIEWERS\tAT", clients)
	table("COSTLY CLIENT\tCPU\tTHROTTLED\tAT", costRows(now))

	for _, l := range slices.Sorted(maps.Keys(refused)) {
		if refused[l] > 0 {
			fmt.Fprintf(&text, "limits.%s was reached %s\n", l, count(int(refused[l]), "time"))
		}
	}
	return text.String()
}

// costRows lists the clients that cost most.
func costRows(now node.Censuses) (rows []string) {
	type costAt struct {
		clients.Cost
		relay string
	}
	var all []costAt
	for name, c := range now {
		for _, cost := range c.Costly {
			all = append(all, costAt{cost, name})
		}
	}
	slices.SortFunc(all, func(a, b costAt) int {
		return cmp.Or(cmp.Compare(b.Cores, a.Cores), a.Client.Compare(b.Client), cmp.Compare(a.relay, b.relay))
	})
	for _, c := range all[:min(node.TopLines, len(all))] {
		throttled := "no"
		if c.Throttled {
			throttled = "yes"
		}
		rows = append(rows, fmt.Sprintf("%s\t%.1f%%\t%s\t%s", strings.TrimSuffix(c.Client.String(), "/32"), 100*c.Cores, throttled, c.relay))
	}
	return rows
}

// A pulledFeed is a feed, and the relay that pulls it.
type pulledFeed struct {
	feeds.Census
	relay string
}

var feedSeverity = map[string]int{"connecting": 1, "down": 2}

// feedRows lists feeds, those that are down first, and then the latest.
func feedRows(all []pulledFeed) (rows []string) {
	slices.SortFunc(all, func(a, b pulledFeed) int {
		return cmp.Or(
			cmp.Compare(feedSeverity[b.Status], feedSeverity[a.Status]),
			cmp.Compare(b.lateness(), a.lateness()),
			cmp.Compare(a.Feed, b.Feed),
			cmp.Compare(a.relay, b.relay),
		)
	})
	for _, f := range all[:min(node.TopLines, len(all))] {
		lag := seconds(f.Lag, time.Second/10).String()
		if f.Status == "down" && lag == "0s" { // nothing waits because nothing comes
			lag = "-"
		}
		if f.Topics > 0 { // of a template
			lag += ", " + count(f.Topics, "topic")
		}
		delay := "-"
		if f.EventDelay != nil {
			delay = seconds(*f.EventDelay, time.Second/10).String()
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s\t%s", f.Feed, lag, delay, f.relay, cmp.Or(f.Status, "-")))
	}
	return rows
}

// lateness returns the seconds by which the feed's viewers are late, as far as that is known.
func (f pulledFeed) lateness() float64 {
	if f.EventDelay == nil {
		return f.Lag
	}
	return max(f.Lag, *f.EventDelay)
}

// rateBetween returns a function that tells how much a count grew a second. It is 0 for a relay that is new, or was restarted.
func rateBetween(from, to time.Time) func(before, now uint64) float64 {
	return func(before, now uint64) float64 {
		if from.IsZero() || now < before || !to.After(from) {
			return 0
		}
		return float64(now-before) / to.Sub(from).Seconds()
	}
}

// A busyTopic is a topic with its viewers at all relays.
type busyTopic struct {
	name    string
	viewers int
	events  float64 // a second
}

// busiest returns the topics with the most viewers.
func busiest(before, now node.Censuses) []busyTopic {
	all := map[string]*busyTopic{}
	for name, c := range now {
		perSecond := rateBetween(before[name].Time, c.Time)
		was := map[string]topic.Census{}
		for _, t := range before[name].Topics {
			was[t.Topic] = t
		}
		for _, t := range c.Topics {
			b := all[t.Topic]
			if b == nil {
				b = &busyTopic{name: t.Topic}
				all[t.Topic] = b
			}
			b.viewers += t.Subscribers
			if old, known := was[t.Topic]; known && old.Epoch == t.Epoch {
				b.events = max(b.events, perSecond(old.Head, t.Head)) // each relay has all of the events
			}
		}
	}
	list := slices.SortedFunc(maps.Values(all), func(a, b *busyTopic) int {
		return cmp.Or(cmp.Compare(b.viewers, a.viewers), cmp.Compare(b.events, a.events), cmp.Compare(a.name, b.name))
	})
	var top []busyTopic
	for _, b := range list[:min(node.TopLines, len(list))] {
		top = append(top, *b)
	}
	return top
}
