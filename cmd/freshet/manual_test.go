package main

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var repository = os.DirFS("../..")

// readPage returns a file, given its path in the repository.
func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, page)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// manualPages returns the README and every page under docs.
func manualPages() []string {
	top, _ := fs.Glob(repository, "docs/*.md")
	nested, _ := fs.Glob(repository, "docs/*/*.md")
	return slices.Concat([]string{"README.md"}, top, nested)
}

// Every page that shows a command's output works as printed, from top to bottom.
func TestManualExamples(t *testing.T) {
	t.Parallel()
	tried := map[string]bool{}
	for _, page := range manualPages() {
		text := readPage(t, page)
		if !strings.Contains(text, "```console") {
			continue
		}
		for _, b := range blocksOf(text) {
			tried[b.language] = tried[b.language] || b.runnable()
		}
		t.Run(path.Base(page), func(t *testing.T) {
			t.Parallel()
			r := newReader(t, text)
			r.follow(text)
			if page == "README.md" {
				if err := r.subscriber.Await(`(?s)freshet.open.*"away":0.*"away":1.*"away":2`, time.Minute); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for _, language := range []string{"console", "go", "html", "javascript", "sh", "yaml"} {
		if !tried[language] {
			t.Errorf("no block in %s was tried", language)
		}
	}
}

// Every relative link leads to a file and a heading, and the README lists every page.
func TestManualLinks(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`)
	readme := readPage(t, "README.md")
	for _, page := range manualPages() {
		if page != "README.md" && !strings.Contains(readme, "("+page+")") {
			t.Errorf("the README does not list %s", page)
		}
		for _, m := range link.FindAllStringSubmatch(fenced.ReplaceAllString(readPage(t, page), ""), -1) {
			target := page
			if m[1] != "" {
				target = path.Join(path.Dir(page), m[1])
			}
			if _, err := fs.Stat(repository, target); err != nil {
				t.Errorf("%s: %v", page, err)
			} else if m[2] != "" && !slices.Contains(anchorsOf(readPage(t, target)), m[2]) {
				t.Errorf("%s: %s has no heading #%s", page, target, m[2])
			}
		}
	}
}

var (
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
)

func anchorsOf(text string) (anchors []string) {
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		anchors = append(anchors, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return anchors
}
