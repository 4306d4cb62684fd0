package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/internal/conform"
)

var conformCommand = &cli.Command{
	Name:    "conform",
	Args:    "-- COMMAND [ARGUMENT...]",
	Summary: "test a WebSocket client against the rules for clients",
	Details: `Starts COMMAND, an adapter that drives your client by JSON lines on standard input and output.
Then it plays all scenarios at once, each with a relay of its own on 127.0.0.1, behind a proxy
that cuts, stalls and refuses. It exits with 1 if one fails. The manual's page "Writing a
client" has the rules and the adapter's protocol.

	freshet conform -- python3 adapter.py
	freshet conform -run keys/ -timeout 5s -- python3 adapter.py`,
	Define: func(flags *flag.FlagSet) cli.Action {
		only := flags.String("run", "", "play only the scenarios whose names match this `REGEXP`")
		timeout := flags.Duration("timeout", conform.DefaultPatience, "how long to wait for each step, `TIME`")
		return func(ctx context.Context, t *cli.Terminal, args []string) error {
			if len(args) == 0 {
				return cli.Misuse("needs the COMMAND of an adapter")
			}
			pattern, err := regexp.Compile(*only)
			if err != nil {
				return cli.Misuse("-run: %v", err)
			}
			if *timeout <= 0 {
				return cli.Misuse("-timeout must be above 0, not %v", *timeout)
			}
			adapter := exec.Command(args[0], args[1:]...)
			adapter.Env, adapter.Stderr = t.Environ, t.Stderr
			results, err := conform.Run(ctx, adapter, conform.Options{
				Only:     pattern,
				Patience: func(string) time.Duration { return *timeout },
			})
			if err != nil {
				return err
			}
			return printResults(t.Stdout, results)
		}
	},
}

// printResults returns an error if a scenario has failed.
func printResults(w io.Writer, results []conform.Result) error {
	failed := 0
	for _, r := range results {
		switch {
		case r.Skipped != "":
			fmt.Fprintf(w, "skip  %s: the client is without %s\n", r.Scenario, r.Skipped)
		case r.Step == "":
			fmt.Fprintf(w, "ok    %s\n", r.Scenario)
		default:
			failed++
			fmt.Fprintf(w, "FAIL  %s: the client must %s\n", r.Scenario, r.Step)
			for line := range strings.Lines(r.Details) {
				fmt.Fprint(w, "        ", line)
			}
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d scenarios failed", failed, len(results))
	}
	return nil
}
