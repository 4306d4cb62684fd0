package main

import (
	"context"
	"flag"
	"fmt"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/schema"
)

var configCommand = &cli.Command{
	Name:    "config",
	Summary: "print the reference configuration file",
	Details: `It documents every key with its default. Use it as a starting point.

With -schema, an editor can complete keys and mark mistakes. For those that use the YAML
language server, save the schema beside the file, and make this the file's first line:

	# yaml-language-server: $schema=freshet.schema.json

The schema knows keys and types. "freshet check" also checks ranges and combinations.`,
	Define: func(flags *flag.FlagSet) cli.Action {
		asSchema := flags.Bool("schema", false, "print a JSON Schema of the configuration file instead")
		return cli.WithoutArguments(func(_ context.Context, t *cli.Terminal) error {
			if !*asSchema {
				_, err := fmt.Fprint(t.Stdout, config.Reference)
				return err
			}
			text, err := schema.JSON()
			if err == nil {
				_, err = fmt.Fprintf(t.Stdout, "%s\n", text)
			}
			return err
		})
	},
}
