package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The chat in the manual works with the browser side of the AI SDK: an answer that a page has begun to read is whole after a
// reload, in a second tab, and after its end.
func TestReadmeOfAnswers(t *testing.T) {
	t.Parallel()
	clients := filepath.Join("testdata", "clients")
	if _, err := os.Stat(filepath.Join(clients, "node_modules", "ai")); err != nil {
		t.Skip("the npm package ai is not here: make test installs it")
	}
	section := readPage(t, "docs/guides/llm-responses.md")
	r := newReader(t, section)
	for _, b := range blocksOf(section) {
		switch {
		case b.file != "":
			r.write(b.file, b.text)
		case b.language == "sh":
			r.commands(b.text)
		}
	}
	page := exec.CommandContext(t.Context(), "node", "ai.mjs", r.here.Replace("http://127.0.0.1:3001"))
	page.Dir = clients
	if out, err := page.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
