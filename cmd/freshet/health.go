package main

import (
	"context"
	"flag"

	"freshet/cmd/freshet/cli"
)

var healthCommand = &cli.Command{
	Name:    "health",
	Summary: "check a relay's liveness or readiness",
	Details: `Exits with 0 if the relay runs, otherwise with 1 and the reason. It is the health check for
containers without a shell or curl. With -ready, the relay must also be ready for
subscribers: it has joined its cluster, and is not about to stop.`,
	Define: func(flags *flag.FlagSet) cli.Action {
		admin := cli.DefineAdmin(flags)
		ready := flags.Bool("ready", false, "check readiness instead of liveness")
		return cli.WithoutArguments(func(ctx context.Context, t *cli.Terminal) error {
			if *ready {
				return admin.Get(ctx, t, "/readyz", t.Stdout)
			}
			return admin.Get(ctx, t, "/healthz", t.Stdout)
		})
	},
}
