package main

import (
	"context"
	"flag"
	"slices"
	"strings"
	"time"

	"freshet/cmd/freshet/bench"
	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/internal/crowd"
)

// followFlags are those that bench takes with -follow.
var followFlags = []string{"follow", "ramp", "url", "connections", "duration", "proto", "h3", "gzip", "insecure", "json"}

const maxViewers = 10_000_000

// benchFollow is "bench -follow". load has the flags that it shares with an ordinary run.
func benchFollow(ctx context.Context, t *cli.Terminal, topic string, urls []string, ramp time.Duration, load bench.Load, asJSON bool) error {
	c := crowd.Crowd{
		Viewers: load.Connections, Ramp: ramp, Duration: load.Duration, Protocol: load.Protocol, Insecure: load.Insecure,
		Token: t.Variable("FRESHET_TOKEN"), Progress: t.Stderr,
	}
	var err error
	if c.Topic, err = cli.OnlyTopic([]string{topic}); err != nil {
		return err
	}
	switch {
	case c.Viewers < 1 || c.Viewers > maxViewers:
		return cli.Misuse("-connections %d is not between 1 and %d", c.Viewers, maxViewers)
	case c.Ramp < 0 || c.Duration < 0:
		return cli.Misuse("-ramp and -duration must not be negative")
	}
	for _, text := range urls {
		base, err := cli.BaseURL(text)
		if err != nil {
			return err
		}
		scheme, _, _ := strings.Cut(strings.ToLower(base), ":")
		protocols := map[string][]string{"http": {"h1", "h2c"}, "https": {"h1", "h2", "h3"}}[scheme]
		if c.Protocol != "" && !slices.Contains(protocols, c.Protocol) {
			return cli.Misuse("-proto %s: with -follow over %s it is one of %v", c.Protocol, scheme, protocols)
		}
		c.URLs = append(c.URLs, base)
	}
	report, err := c.Run(ctx)
	if err != nil {
		return err
	}
	if !asJSON {
		report.Print(t.Stdout)
	} else if err := printIndented(t.Stdout, report); err != nil {
		return err
	}
	return report.Verdict()
}

// checkFollowFlags reports whether -follow is given, and refuses a flag that would have no effect.
func checkFollowFlags(flags *flag.FlagSet) (follows bool, err error) {
	var given []string
	flags.Visit(func(f *flag.Flag) { given = append(given, f.Name) })
	follows = slices.Contains(given, "follow")
	for _, name := range given {
		if follows && !slices.Contains(followFlags, name) {
			return false, cli.Misuse("-follow publishes nothing and has one viewer on each connection, so it takes no -%s", name)
		}
		if !follows && name == "ramp" {
			return false, cli.Misuse("-ramp needs -follow")
		}
	}
	return follows, nil
}
