package main

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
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

// manualPages returns the README, the pointer to the clients' protocol and every page under docs.
func manualPages() []string {
	top, _ := fs.Glob(repository, "docs/*.md")
	nested, _ := fs.Glob(repository, "docs/*/*.md")
	return slices.Concat([]string{"README.md", "cmd/freshet/internal/conform/README.md"}, top, nested)
}

// sourceFiles returns the files of the repository, without what is built or installed.
func sourceFiles(t *testing.T) (files []string) {
	t.Helper()
	err := fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "bin", "node_modules"}, entry.Name()):
			return fs.SkipDir
		case entry.Type().IsRegular():
			files = append(files, file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

var (
	commandBlock = regexp.MustCompile("(?m)^```(sh|console)$")
	// hiddenCommandBlock begins commands that no test would find.
	hiddenCommandBlock = regexp.MustCompile("(?m)^([ >]+```(sh|console)|[ >]*```(bash|shell|zsh))$")
	// changesTheMachine matches commands that would act outside the test's folder.
	changesTheMachine = regexp.MustCompile(`(?m)(?:^|[$(|;&])\s*(sudo|systemctl|apt|apt-get|ssh|scp|docker|podman|kubectl|helm|make kubernetes)\s`)
)

// Every page that has commands works as printed, from top to bottom.
func TestManualExamples(t *testing.T) {
	t.Parallel()
	elsewhere := map[string]bool{}
	for _, row := range testedElsewhere {
		elsewhere[row.page] = true
	}
	tried := map[string]bool{}
	for _, page := range manualPages() {
		text := readPage(t, page)
		if fence := hiddenCommandBlock.FindString(text); fence != "" {
			t.Errorf("%s has the fence %q; commands go in an sh or console block that is not indented", page, fence)
		}
		if elsewhere[page] || !commandBlock.MatchString(text) {
			continue
		}
		for _, b := range blocksOf(text) {
			tried[b.language] = tried[b.language] || b.runnable()
		}
		t.Run(path.Base(page), func(t *testing.T) {
			t.Parallel()
			refuseChangesToTheMachine(t, text)
			newReader(t, text).follow(text)
		})
	}
	for _, language := range []string{"console", "go", "html", "javascript", "sh", "yaml"} {
		if !tried[language] {
			t.Errorf("no block in %s was tried", language)
		}
	}
}

func refuseChangesToTheMachine(t *testing.T, text string) {
	t.Helper()
	for _, b := range blocksOf(text) {
		if b.language != "sh" && b.language != "console" {
			continue
		}
		if m := changesTheMachine.FindStringSubmatch(b.text); m != nil {
			t.Fatalf("the page runs %s, so it needs a test with a sandbox and a row in testedElsewhere", m[1])
		}
	}
}

// Each row of testedElsewhere names a page with commands, and a test that exists.
func TestManualTestedElsewhere(t *testing.T) {
	declaration := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	exists := map[string]bool{}
	for _, file := range sourceFiles(t) {
		if strings.HasSuffix(file, "_test.go") {
			for _, m := range declaration.FindAllStringSubmatch(readPage(t, file), -1) {
				exists[m[1]] = true
			}
		}
	}
	for _, row := range testedElsewhere {
		if !exists[row.test] {
			t.Errorf("%s: there is no test %s", row.page, row.test)
		}
		if !commandBlock.MatchString(readPage(t, row.page)) {
			t.Errorf("%s has no commands, and needs no row", row.page)
		}
	}
}

// Every relative link leads to a file and a heading, and the index lists every page.
func TestManualLinks(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`)
	const indexPage = "docs/README.md"
	index := readPage(t, indexPage)
	anchors := map[string][]string{} // by page
	hasAnchor := func(page, anchor string) bool {
		if anchors[page] == nil {
			anchors[page] = anchorsOf(readPage(t, page))
		}
		return slices.Contains(anchors[page], anchor)
	}
	for _, page := range manualPages() {
		fromIndex, underDocs := strings.CutPrefix(page, "docs/")
		if underDocs && page != indexPage && !strings.Contains(index, "("+fromIndex+")") {
			t.Errorf("%s does not list %s", indexPage, page)
		}
		for _, m := range link.FindAllStringSubmatch(fenced.ReplaceAllString(readPage(t, page), ""), -1) {
			target := page
			if m[1] != "" {
				target = path.Join(path.Dir(page), m[1])
			}
			if _, err := fs.Stat(repository, target); err != nil {
				t.Errorf("%s: %v", page, err)
			} else if m[2] != "" && !hasAnchor(target, m[2]) {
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
		anchors = append(anchors, anchorOf(m[1]))
	}
	return anchors
}

func anchorOf(title string) string {
	return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
}
