package main

import (
	"context"
	"flag"
	"fmt"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/config"
)

var configCommand = &cli.Command{
	Name:    "config",
	Summary: "print the reference configuration file",
	Details: `It documents every key with its default. Use it as a starting point.`,
	Define: func(*flag.FlagSet) cli.Action {
		return cli.WithoutArguments(func(_ context.Context, t *cli.Terminal) error {
			_, err := fmt.Fprint(t.Stdout, config.Reference)
			return err
		})
	},
}
