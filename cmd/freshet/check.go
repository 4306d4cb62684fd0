package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime/debug"
	"slices"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/feeds"
	"freshet/cmd/freshet/internal/memlimit"
	"freshet/cmd/freshet/internal/transform"
	"freshet/cmd/freshet/node"
	"freshet/relay"
)

var checkCommand = &cli.Command{
	Name:    "check",
	Args:    "FILE",
	Summary: "validate a configuration file",
	Details: `Prints every error in the file, with its line, and checks that the files it names can be
read. Environment variables apply as they do for "freshet run". Then it prints how many
connections a relay can hold under the current resource limits, and warnings, such as for a short
secret, a setting that a variable overrides, a cluster without cluster.expect, or a rule that an
earlier one hides. Warnings do not change the exit status.`,
	Define: func(*flag.FlagSet) cli.Action {
		return func(_ context.Context, t *cli.Terminal, args []string) error {
			if len(args) != 1 {
				return cli.Misuse("needs one FILE")
			}
			layers := config.Layers{File: args[0], Environ: t.Environ}
			c, err := config.Load(layers)
			if err != nil {
				return err
			}
			mistakes := []error{node.Check(c)}
			faults, differences := transform.Review(c)
			for _, fault := range faults {
				mistakes = append(mistakes, errors.New(fault))
			}
			if err := errors.Join(mistakes...); err != nil {
				return err
			}
			fmt.Fprintf(t.Stdout, "%s: no mistake found\n", args[0])
			available := memlimit.OfProcess(t.Environ)
			room, scarce := roomWithin(available, c)
			fmt.Fprintf(t.Stdout, "this machine has room for %d connections; for more it needs more %s\n", room, scarce)
			if weakness := node.AccessConfig(c).Weakness(); weakness != "" {
				fmt.Fprintln(t.Stdout, weakness)
			}
			memory := memlimit.Warnings(int64(c.Limits.Memory), available)
			for _, warning := range slices.Concat(config.Overrides(layers), slips(args[0]), traps(c), feeds.Warnings(c), differences, memory) {
				fmt.Fprintln(t.Stdout, warning)
			}
			if wanted := c.Limits.Connections; wanted > room {
				fmt.Fprintf(t.Stdout, "limits.connections is %d: that is more than there is room for\n", wanted)
			}
			return nil
		}
	},
}

// roomWithin returns relay.Room for a process that may use so many bytes. Room goes by Go's memory
// limit, which only "freshet run" takes from the container.
func roomWithin(memory int64, c *config.Config) (connections int, scarce string) {
	before := debug.SetMemoryLimit(memory)
	defer debug.SetMemoryLimit(before)
	if c.Limits.Connections > 0 && c.Listen.HTTP3 != config.HTTP3On {
		return relay.RoomOverTCP()
	}
	return relay.Room()
}
