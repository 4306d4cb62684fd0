// Package warnings finds settings that are valid, but probably not what their author meant.
// "freshet check" prints the list, and a relay logs it at its start and at each reload. So no warning
// may quote a value that can be a secret.
package warnings

import (
	"fmt"
	"log/slog"
	"slices"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/feeds"
	"freshet/cmd/freshet/internal/memlimit"
	"freshet/cmd/freshet/internal/transform"
	"freshet/relay"
)

// Of returns the warnings for c, which was loaded from layers. Go's memory limit must be the relay's.
//
// A short access.secret is not among them: package access reports that, also to embedders.
func Of(layers config.Layers, c *config.Config) []string { return list(layers, c, loggedElsewhere(c)) }

// list takes the result of loggedElsewhere, which is slow to find if there are many transforms.
func list(layers config.Layers, c *config.Config, logged []string) (warnings []string) {
	memory := memlimit.Warnings(int64(c.Limits.Memory), memlimit.OfProcess(layers.Environ))
	all := slices.Concat(config.Overrides(layers), slips(layers), feedsWithoutTopics(layers), openings(c), traps(c),
		idleVersions(c), logged, memory, lackOfRoom(c))
	for _, warning := range all {
		if !slices.Contains(warnings, warning) { // a slip can show in the file and in its value
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

// Log logs the warnings that no other part of a relay logs, and returns all.
func Log(log *slog.Logger, layers config.Layers, c *config.Config) []string {
	logged := loggedElsewhere(c)
	all := list(layers, c, logged)
	for _, warning := range all {
		if !slices.Contains(logged, warning) {
			log.Warn(warning)
		}
	}
	return all
}

// loggedElsewhere returns the warnings that the packages feeds and node log themselves, since embedders need them too.
func loggedElsewhere(c *config.Config) []string {
	faults, differences := transform.Review(c)
	return slices.Concat(feeds.Warnings(c), faults, differences, expiries(c))
}

// Room is relay.Room for the protocols that c offers.
func Room(c *config.Config) (connections int, scarce string) {
	if c.Limits.Connections > 0 && c.Listen.HTTP3 != config.HTTP3On {
		return relay.RoomOverTCP()
	}
	return relay.Room()
}

func lackOfRoom(c *config.Config) []string {
	room, _ := Room(c)
	if c.Limits.Connections <= room {
		return nil
	}
	return []string{fmt.Sprintf("limits.connections is %d: that is more than there is room for", c.Limits.Connections)}
}
