package main

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"freshet/cmd/freshet/cli"
)

// A publishLog prints the SDK's warnings as the command's own.
type publishLog struct{ terminal *cli.Terminal }

// Enabled leaves out the SDK's errors. They are refusals, which the command reports itself.
func (publishLog) Enabled(_ context.Context, level slog.Level) bool {
	return level == slog.LevelInfo || level == slog.LevelWarn
}

func (l publishLog) Handle(_ context.Context, r slog.Record) error {
	text := strings.TrimPrefix(r.Message, "freshet: ")
	for attr := range r.Attrs {
		text += fmt.Sprintf("; %s: %s", attr.Key, attr.Value)
	}
	sayAboveProgress(l.terminal, text)
	return nil
}

func (l publishLog) WithAttrs([]slog.Attr) slog.Handler { return l }
func (l publishLog) WithGroup(string) slog.Handler      { return l }

// sayAboveProgress replaces the progress line, which the next update draws again.
func sayAboveProgress(t *cli.Terminal, text string) {
	if t.Screen {
		fmt.Fprint(t.Stderr, "\r\x1b[K")
	}
	t.Say("%s", printable(text))
}
