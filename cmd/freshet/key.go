package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/config"
)

var keyCommand = &cli.Command{
	Name:    "key",
	Summary: "generate a random key, secret or token",
	Details: `Prints 32 random bytes in base64, for cluster.key, access.secret, listen.admin_token or a publish
token. Generate one for each purpose, store it as a secret, and refer to it in the file as ${NAME}.

All relays of a cluster need the same cluster.key (FRESHET_CLUSTER_KEY). Anyone who has it can read
cluster traffic and join. To rotate it, do three rolling restarts: with [old, new], then [new, old],
then [new].`,
	Define: func(*flag.FlagSet) cli.Action {
		return cli.WithoutArguments(func(_ context.Context, t *cli.Terminal) error {
			_, err := fmt.Fprintln(t.Stdout, newKey())
			return err
		})
	},
}

func newKey() string {
	var key [32]byte
	rand.Read(key[:]) // it never fails
	return config.FormatKey(key)
}
