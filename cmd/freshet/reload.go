package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/node"
)

var reloadCommand = &cli.Command{
	Name:    "reload",
	Summary: "reload a relay's configuration",
	Details: `Prints the keys that changed, and those that need a restart. Streams stay open unless the new
settings deny them access. An invalid file changes nothing. SIGHUP does the same, and the relay logs
the result.

Certificate files are reloaded too; environment variables are not. The warnings of
"freshet check" are printed and logged. Reloadable settings:

  ` + strings.Join(node.Reloadable, "\n  ") + `

` + cli.AdminHelp,
	Define: func(flags *flag.FlagSet) cli.Action {
		relay := cli.DefineAdmin(flags)
		return cli.WithoutArguments(func(ctx context.Context, t *cli.Terminal) error {
			var done struct {
				node.Reloaded
				Warnings []string `json:"warnings"`
			}
			err := relay.Post(ctx, t, "/reload", &done)
			if pid, _ := strconv.Atoi(t.Variable("MAINPID")); pid > 0 && (errors.Is(err, admin.ErrNoAnswer) || errors.Is(err, admin.ErrUnauthorized)) {
				return reloadBySignal(t, relay, pid)
			}
			if err != nil {
				return err
			}
			for _, warning := range done.Warnings {
				t.Say("%s", warning)
			}
			_, err = fmt.Fprintf(t.Stdout, "changed: %s\nneeds a restart: %s\n", node.ListKeys(done.Changed), node.ListKeys(done.Restart))
			return err
		})
	},
}

// reloadBySignal serves systemd's ExecReload when listen.admin is off, or it or its token is new. A
// signal has no response, so the configuration is checked first.
func reloadBySignal(t *cli.Terminal, relay *cli.Admin, pid int) error {
	if _, err := relay.Config(t); err != nil {
		return err
	}
	process, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	t.Say("the admin listener is unreachable or has another token: sending SIGHUP; the relay logs the result")
	return process.Signal(syscall.SIGHUP)
}
