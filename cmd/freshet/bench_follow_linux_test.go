package main

import (
	"strings"
	"testing"

	"freshet/cmd/freshet/cli"
)

func TestBenchFollowRefusesWhatItCannotDo(t *testing.T) {
	for args, want := range map[string]string{
		"-follow scores -rate 5":             "takes no -rate",
		"-ramp 1s":                           "-ramp needs -follow",
		"-follow scores -ramp -1s":           "must not be negative",
		"-follow scores -connections 0":      "-connections 0 is not between 1 and",
		"-follow scores -h3":                 "-proto h3: with -follow over http",
		"-follow scores -url relay.internal": "is not a URL",
	} {
		var said strings.Builder
		status := commands.Execute(t.Context(), &cli.Terminal{Stdout: &said, Stderr: &said}, append([]string{"bench"}, strings.Fields(args)...))
		if status != 2 || !strings.Contains(said.String(), want) {
			t.Errorf("%s: status %d and %q, want 2 and %q", args, status, &said, want)
		}
	}
}
