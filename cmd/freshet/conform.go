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
Then it plays all scenarios in parallel, each with a relay of its own on 127.0.0.1, behind a proxy
that cuts, stalls and refuses. It exits with 1 if one fails, and prints the step, the client's last
report and the relay's last messages. The manual's page "Writing a client" has the rules.

	freshet conform -- python3 adapter.py
	freshet conform -run keys/ -timeout 5s -- python3 adapter.py

` + adapterProtocol,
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

// adapterProtocol is in the help, so that the binary suffices to write an adapter.
const adapterProtocol = `The adapter reads commands and writes reports: one JSON object per line, in UTF-8, flushed at once.
It logs to standard error, and exits when its input ends. Its first line names its features:

	{"ready":true,"with":["pulses","every","logout","return"]}

A feature's scenarios are skipped if "with" does not list it, or if "without" does:

	with     pulses  all rules for pulses, the doubling of rule 5, and the first wait of rule 4
	         every   the option
	         logout  a token function that returns nothing, and dropping the maps in rule 6
	         return  planned moves, catching up, the wait that freshet.open names, and the check of a
	                 guessed offset. It needs pulses
	without  delta   rule 8
	         pause   the commands pause and resume

One adapter holds many clients at once. Each command has "do", and the name of its "client":

	{"do":"follow","client":"a","relay":"http://127.0.0.1:41234","topics":["quotes/us"]}

	follow         create a client of "topics" at "relay", an http URL, and connect
	setKeys        change its filter to "keys"
	refresh        get a new token, and continue with it
	pause, resume  act as when the app enters and leaves the background
	close          disconnect for good; no report is needed

The command follow may also have these members:

	keys      the filter, as an array without escapes
	delta     true: ask for deltas
	every     the interval of throttling, in milliseconds
	silence   milliseconds to use in place of the first wait of rule 5; always present for an
	          adapter without pulses
	tokenUrl  the token function is a GET of this URL, which returns the body, and fails unless
	          the status is 200. It may hang. An empty body is a logout

Whenever a client notifies its application of a change, report all that it shows, for every topic.
"values" has each key's data, as the string that was published. You may combine several changes
into one report, and repeat a report. Write this on one line:

	{"client":"a","status":"live","topics":{"quotes/us":
	  {"values":{"AAPL":"1"},"stale":false,"partial":false,"loading":false}}}`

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
