package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"strings"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/node"
)

var runCommand = &cli.Command{
	Name:    "run",
	Summary: "run a relay",
	Details: `Prints its listen addresses on standard output when it is ready. A cluster member is ready once it
has joined the others, or has failed to for three seconds. With cluster.expect, it waits until it
sees that many relays, however long that takes.

SIGTERM and SIGINT shut down gracefully: /readyz fails, the relay keeps serving for drain_delay,
drains its subscribers, and exits with 0. A second signal, at least a second later, exits at once.
SIGHUP reloads the configuration: see "freshet help reload".

SIGUSR2 hot-upgrades a relay that has history.dir and no cluster: the installed binary takes over
the listeners and topics. No connection is refused.

Precedence: flags, FRESHET_* variables, the file, defaults. The relay logs the warnings of
"freshet check", such as for an overridden setting. "freshet config" prints every key.`,
	Define: func(flags *flag.FlagSet) cli.Action {
		layers := cli.RelayConfig(flags)
		flags.BoolVar(&layers.Dev, "dev", false, "development mode: listen on loopback only, and accept publishes without a token")
		asChild := flags.Bool("until-stdin-ends", false, "also exit when standard input closes")
		run := cli.WithoutArguments(func(ctx context.Context, t *cli.Terminal) error {
			if *asChild {
				ctx = untilEnd(ctx, t.Stdin)
			}
			layers.Environ = t.Environ
			return node.Process{Config: *layers, Stdout: t.Stdout, Stderr: t.Stderr}.Run(ctx)
		})
		return func(ctx context.Context, t *cli.Terminal, args []string) error {
			if len(args) == 1 && layers.File == "" && looksLikeFile(args[0]) {
				return cli.Misuse("takes no argument: write -config %q", args[0])
			}
			return run(ctx, t, args)
		}
	},
}

// looksLikeFile reports whether an argument was probably meant as the configuration file.
func looksLikeFile(argument string) bool {
	if info, err := os.Stat(argument); err == nil {
		return !info.IsDir()
	}
	return strings.HasSuffix(argument, ".yaml") || strings.HasSuffix(argument, ".yml")
}

// untilEnd returns a context that ends when r does. Its goroutine reads r until then.
func untilEnd(ctx context.Context, r io.Reader) context.Context {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		_, _ = io.Copy(io.Discard, r) // an error ends it too
		cancel(errors.New("standard input ended"))
	}()
	return ctx
}
