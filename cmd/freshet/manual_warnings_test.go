package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/warnings"
)

func TestManualFilesGiveNoWarning(t *testing.T) {
	files := map[string]string{} // the page of each text
	for _, page := range manualPages() {
		for _, b := range blocksOf(readPage(t, page)) {
			if b.language == "yaml" {
				files[b.text] = page
			}
		}
	}
	examples, _ := fs.Glob(repository, "docs/examples/*/relay.yaml")
	for _, example := range examples {
		files[readPage(t, example)] = example
	}
	reference := regexp.MustCompile(`\$\{(\w+)\}`)
	file, checked := filepath.Join(t.TempDir(), "freshet.yaml"), 0
	for text, page := range files {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		layers := config.Layers{File: file, Environ: []string{"GOMEMLIMIT=1TiB"}}
		for _, m := range reference.FindAllStringSubmatch(text, -1) {
			layers.Environ = append(layers.Environ, m[1]+"="+newKey())
		}
		c, err := config.Load(layers)
		if err != nil {
			continue // a fragment, or another program's file
		}
		checked++
		c.Limits.Connections = 0 // the room is this machine's
		if c.Cluster.On() {      // these are in the file of secrets
			c.Cluster.Key, c.Listen.AdminToken = []string{newKey()}, newKey()
		}
		found := warnings.Of(layers, c)
		if len(found) > 0 {
			t.Errorf("%s:\n%s\n%s", page, text, strings.Join(found, "\n"))
		}
	}
	if checked < len(files)*2/3 {
		t.Errorf("only %d of %d files were loaded", checked, len(files))
	}
}
