package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"freshet/cmd/freshet/cli"
)

// Go itself does not see the terminal's variable, as it does not see a container's limit.
func TestCheckCountsRoomWithinTheMemoryLimit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "freshet.yaml")
	if err := os.WriteFile(file, []byte("log: {level: info}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	terminal := &cli.Terminal{Stdout: &out, Stderr: &out, Environ: []string{"GOMEMLIMIT=16MiB"}}
	commands.Execute(t.Context(), terminal, []string{"check", file})
	if want := "room for 128 connections; for more it needs more memory"; !strings.Contains(out.String(), want) {
		t.Errorf("want %q in:\n%s", want, &out)
	}
}

// The manual's 150,000 connections in 8 GiB, at a size for which any machine has the open files.
func TestCheckCountsOnTheCapOfHTTP3(t *testing.T) {
	for settings, fits := range map[string]bool{
		"limits: {connections: 325}":                      true,
		"limits: {connections: 325}\nlisten: {http3: on}": false,
		"limits: {connections: 1000}":                     false,
	} {
		file := filepath.Join(t.TempDir(), "freshet.yaml")
		if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		terminal := &cli.Terminal{Stdout: &out, Stderr: &out, Environ: []string{"GOMEMLIMIT=16MiB"}}
		commands.Execute(t.Context(), terminal, []string{"check", file})
		if strings.Contains(out.String(), "more than there is room for") == fits {
			t.Errorf("%q, which fits: %v:\n%s", settings, fits, &out)
		}
	}
}
