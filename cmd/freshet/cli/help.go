package cli

import (
	"context"
	"flag"
	"fmt"
	"io"
)

func (all Commands) help() *Command {
	return &Command{
		Name:    "help",
		Args:    "[COMMAND]",
		Summary: "explain a command",
		Define: func(*flag.FlagSet) Action {
			return func(_ context.Context, t *Terminal, args []string) error {
				if len(args) == 0 {
					all.writeOverview(t.Stdout)
					return nil
				}
				c := all.Find(args[0])
				if c == nil {
					return all.unknown(args[0])
				}
				c.writeHelp(t.Stdout)
				return nil
			}
		},
	}
}

func (all Commands) writeOverview(w io.Writer) {
	fmt.Fprintln(w, "freshet relays Server-Sent Events: publish once, stream to everyone, and replay what a viewer missed.")
	fmt.Fprint(w, "\nusage: freshet COMMAND [flags] [arguments]\n\n")
	for _, c := range append(all[:len(all):len(all)], all.help()) {
		fmt.Fprintf(w, "  %-9s %s\n", c.Name, c.Summary)
	}
	fmt.Fprint(w, "\n\"freshet help COMMAND\" explains one of them; \"freshet config\" explains every setting.\n")
}

func (c *Command) writeHelp(w io.Writer) {
	flags := flag.NewFlagSet(c.Name, flag.ContinueOnError)
	c.Define(flags)
	some := false
	flags.VisitAll(func(*flag.Flag) { some = true })

	fmt.Fprintf(w, "freshet %s: %s\n\nusage: freshet %s", c.Name, c.Summary, c.Name)
	if some {
		fmt.Fprint(w, " [flags]")
	}
	if c.Args != "" {
		fmt.Fprint(w, " ", c.Args)
	}
	fmt.Fprintln(w)
	if c.Details != "" {
		fmt.Fprint(w, "\n", c.Details, "\n")
	}
	if some {
		fmt.Fprint(w, "\nflags:\n")
		flags.SetOutput(w)
		flags.PrintDefaults()
	}
}
