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
	Summary: "generate a cluster key",
	Details: `Prints 32 random bytes in base64, for cluster.key on all relays. Anyone who has the key can read
cluster traffic and join. Store it as a secret, and pass it as FRESHET_CLUSTER_KEY or ${NAME}.

To rotate it, do three rolling restarts: with [old, new], then [new, old], then [new].`,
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
