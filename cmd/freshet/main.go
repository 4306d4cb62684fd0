// Freshet is an edge fan-out relay for Server-Sent Events: post an event once, or
// point it at one SSE feed, and it streams to everybody who follows the topic, and
// replays what they missed when they come back.
//
//	freshet run -dev                                   # a relay on http://127.0.0.1:8080, to try it out
//	freshet tail scores/match-42                       # follow a topic
//	freshet publish scores/match-42 '{"score":"1:0"}'  # publish to it
//	freshet demo -relays 3                             # all of it at once, with a page to look at
//
// "freshet help" lists all commands. Flags may stand before, between and behind the
// arguments, but not after --.
//
// # Configuration
//
// Without any, a relay listens on loopback addresses, and keeps a day of each topic in at
// most a megabyte. To take events it needs publish.tokens, or -dev: then anyone on this
// machine may publish, and nobody else can reach it. "freshet config" prints all settings
// with their defaults. Each key is also an environment variable (topics.events is
// FRESHET_TOPICS_EVENTS) and a flag (-set topics.events=100). Flags win over the
// environment, that over the file (-config, or FRESHET_CONFIG), that over the defaults.
// "freshet check FILE" prints every mistake in a file, with its line or key.
//
// Commands that talk to a relay find it by -url or FRESHET_URL, and send FRESHET_TOKEN as
// bearer token. Those that ask its admin listener find that by -admin or FRESHET_ADMIN,
// and send FRESHET_ADMIN_TOKEN.
//
// # Signals
//
//   - SIGTERM, SIGINT: stop. The relay is no longer ready, but serves on for "drain_delay",
//     until load balancers have noticed. Then it sends its subscribers away, one a
//     millisecond, over "drain" at most, and tells them when to come back. A relay of a
//     cluster gives its topics to others meanwhile. A second signal, a second later or
//     more, ends the process at once.
//   - SIGHUP: read the configuration again, and the certificate files. The relay also
//     reads the certificate files when they change.
//   - SIGUSR2: start the program again, which takes over without refusing a connection.
//     This is how a relay without a cluster is upgraded. It needs "history.dir".
//
// The ready line goes to standard output, logs to standard error. Under systemd, with
// Type=notify, a relay also says there when it is ready, and how long it needs to stop.
//
// # Memory
//
// A relay collects garbage twice as often as Go programs usually do, but only after about
// 8 MiB of allocation, unless GOGC is set. In a container or service with a memory limit it
// tries to stay below nine tenths of that, unless GOMEMLIMIT is set.
//
// # Exit status
//
//	0    done, or stopped by a signal
//	1    it failed; one line on standard error says why
//	2    the command line or the configuration is wrong; one line for each mistake
//	130  stopped at once by a second signal
package main

import (
	_ "golang.org/x/crypto/x509roots/fallback" // authorities for feeds, where the system has none: in a container from scratch

	"freshet/cmd/freshet/cli"
)

// commands stand in the order in which help lists them.
var commands = cli.Commands{
	runCommand, demoCommand, publishCommand, tailCommand, topCommand, topicsCommand, traceCommand, clusterCommand,
	healthCommand, keyCommand, tokenCommand, revokeCommand, reloadCommand, historyCommand, checkCommand, feedCommand,
	configCommand, conformCommand, versionCommand,
}

func main() { commands.Main() }
