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

func writeSettings(t *testing.T, settings string) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "freshet.yaml")
	if err := os.WriteFile(file, []byte("listen: {plain: '127.0.0.1:0', admin: off}\n"+settings), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// outcomeOf runs a command line in this process.
func outcomeOf(t *testing.T, args ...string) (status int, output string) {
	var out strings.Builder
	status = commands.Execute(t.Context(), &cli.Terminal{Stdout: &out, Stderr: &out}, args)
	return status, out.String()
}

func TestCheckLabelsWarnings(t *testing.T) {
	if status, out := outcomeOf(t, "check", writeSettings(t, "")); status != 0 || strings.Contains(out, "warnings:") {
		t.Errorf("without a warning: status %d\n%s", status, out)
	}
	for _, settings := range []string{
		"feeds: [{url: 'http://127.0.0.1:1', topic: t, event_key: match}]",
		"access: {secret: short}",
	} {
		status, out := outcomeOf(t, "check", writeSettings(t, settings))
		lines := strings.Split(strings.TrimSpace(out), "\n")
		if status != 0 || len(lines) < 4 || lines[2] != "warnings:" {
			t.Errorf("%s: status %d\n%s", settings, status, out)
		}
	}
}

// The systemd unit restarts a relay after any status but 2.
func TestStatusOfMistakes(t *testing.T) {
	const version = "topics: {rules: [{match: t, version: v}]}\n"
	feed := func(setting string) string { return "feeds: [{url: 'https://127.0.0.1:1', topic: t, " + setting + "}]" }
	for _, c := range []struct {
		settings string
		status   int
		want     string
	}{
		{version, 2, "topics.rules[0].version: "},
		{feed("event_key: '{id'"), 2, "feeds[0]: event_key: "},
		{feed("event_time: time"), 2, "feeds[0]: event_time: "},
		{feed("transform: 'selct(.a)'"), 2, "feeds[0]: transform: "},
		{"views: [{match: a, topic: b, transform: '{'}]", 2, "views[0].transform: "},
		{feed("ca: absent.pem"), 1, "absent.pem"},
		{version + feed("ca: absent.pem"), 2, "absent.pem"},
	} {
		status, out := outcomeOf(t, "check", writeSettings(t, c.settings))
		if status != c.status || !strings.Contains(out, c.want) {
			t.Errorf("%s: status %d, want %d and %q in:\n%s", c.settings, status, c.status, c.want, out)
		}
	}
}
