package main

import (
	"context"
	"encoding/json"
	"flag"
	"io"
	"slices"
	"time"

	"freshet/cmd/freshet/bench"
	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/node"
)

func init() {
	// The load generator needs epoll.
	commands = slices.Insert(commands, slices.Index(commands, topCommand), &cli.Command{
		Name:    "bench",
		Summary: "measure a relay under load",
		Details: `Opens connections x streams, publishes events at a fixed rate, and checks that every subscriber gets
every event once and in order. Prints deliveries per second and latencies; with -pid, also the relay's CPU for
each delivery and its memory for each subscriber.

  freshet bench                                                 # 100 subscribers over HTTP/1.1
  freshet bench -url https://127.0.0.1:8443 -insecure -connections 10 -streams 1000
  freshet bench -connections 10000 -pid $(pidof freshet) -json
  freshet bench -connections 200 -pair -pid $(pidof freshet)    # gzip streams beside plain ones

From another machine, and over HTTP/3, all of the load comes from one address. For that, start the relay with
-set limits.address_share=1.

-follow rehearses a crowd on a topic of your own. It publishes nothing. Each of -connections is a viewer that
asks as freshet.js does, with the state, gzip and pulses. The viewers spread over all addresses of each -url,
arrive over -ramp, and stay for -duration more; 0 means until Ctrl-C. They resume at another relay when theirs
fails or tells them to move. For a private topic, set FRESHET_TOKEN.

  freshet bench -follow scores -url https://events.example.com -connections 10000 -ramp 1m -duration 10m

It prints progress on standard error each second, and then a report. The exit status is 1 if an event was
missed without a gap or doubled, if no new event came, or if a viewer was refused permanently. It is also 1
if, for the last ten seconds, a viewer had no stream or no value, or was stale or partial. If the topic ends,
the viewers leave, and nothing is checked afterwards. That is no failure, but the last line says when it happened.

-suite starts relays of its own, and prints each result beside its target. -cluster starts a
cluster of three relays. It prints how long a subscriber waits for the next event when a relay is killed or
paused, and how long publishers wait for an acknowledgement. Then it adds 1,000, 10,000 and 100,000 idle
topics, and kills, stalls and restarts a relay once for each. It prints the longest pause of a live topic, and
the time until all topics have two copies again. That takes about 2 GiB of memory.`,
		Define: defineBench,
	})
}

func defineBench(flags *flag.FlagSet) cli.Action {
	load, standard := bench.Load{}, bench.Default
	var urls cli.Repeated
	flags.Var(&urls, "url", "`URL` of the relay; https for TLS; with -follow, one or more (default "+standard.URL+")")
	topic := flags.String("follow", "", "publish nothing, and follow this `TOPIC` as browsers do")
	ramp := flags.Duration("ramp", 0, "with -follow: let the viewers arrive over this `TIME`")
	flags.StringVar(&load.PublishURL, "publish-url", "", "publish to the relay at this `URL` instead")
	flags.StringVar(&load.Protocol, "proto", "", "speak `PROTOCOL`: h1, h2 (over TLS), h2c, h3 or ws; default h1, with https h2")
	flags.IntVar(&load.Connections, "connections", standard.Connections, "open `N` connections")
	flags.IntVar(&load.Streams, "streams", standard.Streams, "open `N` streams on each connection (not with h1)")
	flags.IntVar(&load.Topics, "topics", standard.Topics, "divide the streams among `N` topics")
	flags.Float64Var(&load.Rate, "rate", standard.Rate, "publish `N` events a second, to all topics together")
	flags.IntVar(&load.Burst, "burst", standard.Burst, "publish `N` events to a topic at once")
	flags.IntVar(&load.Size, "size", standard.Size, "`BYTES` of an event's data")
	flags.DurationVar(&load.Duration, "duration", standard.Duration, "measure for this `TIME`")
	flags.DurationVar(&load.Warmup, "warmup", standard.Warmup, "publish for this `TIME` before the measurement")
	flags.DurationVar(&load.Idle, "idle", 0, "leave the streams open for this `TIME` before the first event")
	flags.IntVar(&load.Replay, "replay", 0, "publish `N` events first, and measure how subscribers get them")
	flags.BoolVar(&load.Gzip, "gzip", false, "subscribe to compressed streams; some are decompressed and checked")
	flags.StringVar(&load.Segment, "segment", "", "follow segments of this `LENGTH`, also through a cache at -url: 1s, 2s, 5s, 10s, 30s or 60s")
	flags.BoolVar(&load.Pair, "pair", false, "compress every other stream, and compare the two kinds")
	flags.IntVar(&load.ServerPID, "pid", 0, "report CPU and memory of the relay with this process `ID`")
	flags.StringVar(&load.AdminURL, "admin-url", "", "report the heap of the relay with its admin listener at this `URL`")
	flags.BoolVar(&load.Insecure, "insecure", false, "skip certificate verification")
	flags.BoolFunc("h3", "the same as -proto h3", func(string) error {
		load.Protocol = "h3"
		return nil
	})
	asJSON := flags.Bool("json", false, "print the result as JSON")
	suite := flags.Bool("suite", false, "start relays, and print each result beside its target")
	cluster := flags.Bool("cluster", false, "start a cluster, inject faults, and print failover times")
	rounds := flags.Int("rounds", 20, "with -cluster: inject each fault without idle topics `N` times")
	filter := flags.String("case", "", "with -suite or -cluster: measure only the cases whose name contains `TEXT`")
	plainHTTP3 := flags.Bool("plain-http3", false, "used by -suite: run the server that HTTP/3 is compared with")
	return cli.WithoutArguments(func(ctx context.Context, t *cli.Terminal) error {
		if len(urls) == 0 {
			urls = cli.Repeated{standard.URL}
		}
		load.URL = urls[len(urls)-1]
		follows, err := checkFollowFlags(flags)
		switch {
		case err != nil:
			return err
		case follows:
			return benchFollow(ctx, t, *topic, urls, *ramp, load, *asJSON)
		case *plainHTTP3:
			certificate, err := node.SelfSigned(nil, time.Now())
			if err != nil {
				return err
			}
			return bench.ServePlainHTTP3(*certificate, t.Stdin, t.Stdout)
		case *suite:
			return bench.Suite{Each: load.Duration, Filter: *filter, Out: t.Stdout, Log: t.Stderr}.Run(ctx)
		case *cluster:
			return bench.Cluster{Rounds: *rounds, Filter: *filter, Out: t.Stdout, Log: t.Stderr}.Run(ctx)
		}
		if _, err := segmentLength(load.Segment); err != nil {
			return err
		}
		load.Token = t.Variable("FRESHET_TOKEN")
		if t.Screen {
			load.Progress = t.Stderr
		}
		result, err := load.Run(ctx)
		if result == nil {
			return err
		}
		if !*asJSON {
			result.Print(t.Stdout)
			return err
		}
		if failed := printIndented(t.Stdout, result); failed != nil {
			return failed
		}
		return err
	})
}

func printIndented(w io.Writer, result any) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(result)
}
