package main

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/schema"
	"freshet/cmd/freshet/node"
)

func TestManualHasEverySetting(t *testing.T) {
	anchors := map[string]int{}
	for _, anchor := range anchorsOf(configurationPage(t)) {
		anchors[anchor]++
	}
	for _, s := range allSettings(t) {
		if n := anchors[anchorOf(s.Path)]; n != 1 {
			t.Errorf("%s has %d entries, want 1; a feed's setting needs a place in feedGroups", s.Path, n)
		}
	}
}

func allSettings(t *testing.T) []schema.Setting {
	t.Helper()
	settings, err := schema.Settings()
	if err != nil {
		t.Fatal(err)
	}
	return settings
}

// A settingsPage is docs/reference/configuration.md while it is written.
type settingsPage struct {
	t        *testing.T
	settings map[string]schema.Setting // by path
	children map[string][]string       // the paths directly below a path, in the page's order
	text     strings.Builder
}

// configurationPage has a section for each paragraph of the reference file, and an entry for each setting.
func configurationPage(t *testing.T) string {
	p := &settingsPage{t: t, settings: map[string]schema.Setting{}, children: map[string][]string{}}
	for _, s := range allSettings(t) {
		parent, _ := splitSetting(s.Path)
		p.settings[s.Path] = s
		p.children[parent] = append(p.children[parent], s.Path)
	}
	p.children["feeds"] = nil
	for _, group := range feedGroups {
		p.children["feeds"] = append(p.children["feeds"], feedPaths(group.names)...)
	}

	paragraphs := strings.Split(config.Reference, "\n\n")
	header, sections := paragraphs[0], paragraphs[1:]
	p.text.WriteString(readPage(t, "cmd/freshet/testdata/configuration-intro.txt"))
	p.writeContents(sections)
	p.write("## Values, variables and flags")
	p.write(openingComment(header[strings.Index(header, "# Precedence"):]))
	for _, section := range sections {
		p.writeSection(section)
	}
	return p.text.String()
}

// write adds a paragraph, unless it is empty.
func (p *settingsPage) write(paragraph string) {
	if paragraph != "" {
		fmt.Fprintf(&p.text, "\n%s\n", paragraph)
	}
}

var topLevelKey = regexp.MustCompile(`(?m)^\w+`)

func (p *settingsPage) writeContents(sections []string) {
	p.write("| Section | Subject |\n|---|---|")
	for _, section := range sections {
		keys := topLevelKey.FindAllString(section, -1)
		subject := "the timing of streams, and of a shutdown"
		if len(keys) == 1 {
			subject = regexp.MustCompile(`[.;:,] `).Split(p.settings[keys[0]].Description, 2)[0]
		}
		fmt.Fprintf(&p.text, "| %s | %s |\n", settingLinks(keys), p.markdown("", subject))
	}
}

func (p *settingsPage) writeSection(section string) {
	keys := topLevelKey.FindAllString(section, -1)
	if len(keys) == 1 {
		p.writeEntry("##", keys[0], section)
		return
	}
	p.write("## " + strings.Join(keys, ", "))
	p.write("These settings are at the top level of the file.")
	for _, key := range keys {
		p.writeEntry("###", key, section)
	}
}

// writeEntry adds a setting and those that it contains. section is their part of the reference file.
func (p *settingsPage) writeEntry(level, key, section string) {
	s, ok := p.settings[key]
	if !ok {
		p.t.Fatalf("there is no setting %s", key)
	}
	p.write(level + " " + codeSpan(key))
	if s.Type != "" {
		p.write(p.facts(s))
	}
	p.write(asSentence(p.markdown(key, s.Description)) + "\nSee " + p.explanations(key) + ".")
	if level == "##" {
		p.write(openingComment(section))
	}
	p.write(p.example(s, section))
	p.writeIndex(key)
	for _, child := range p.children[key] {
		p.writeEntry(level+"#", child, section)
	}
}

func (p *settingsPage) writeIndex(key string) {
	switch {
	case key == "feeds":
		p.write("| Purpose | Settings |\n|---|---|")
		for _, group := range feedGroups {
			fmt.Fprintf(&p.text, "| %s | %s |\n", group.purpose, settingLinks(feedPaths(group.names)))
		}
	case len(p.children[key]) > 1:
		p.write("Settings: " + settingLinks(p.children[key]) + ".")
	}
}

func (p *settingsPage) facts(s schema.Setting) string {
	value := "**Default:** not set"
	switch {
	case s.Required:
		parent, _ := splitSetting(s.Path)
		value = "**Required** in " + codeSpan(parent)
	case s.Default != "":
		value = "**Default:** " + codeSpan(s.Default)
	case s.Unset != "":
		value = "**Default:** " + p.markdown(s.Path, quantity.ReplaceAllString(s.Unset, `"$0"`))
	}
	reload := "no, needs a restart"
	if isReloaded(s.Path) {
		reload = "yes"
	}
	return fmt.Sprintf("**Type:** %s · %s · **Reload:** %s", quotesToCode(s.Type), value, reload)
}

// isReloaded reports whether a setting, or one that contains it, is on the list that a reload goes by.
func isReloaded(key string) bool {
	parent, _ := splitSetting(key)
	return key != "" && (slices.Contains(node.Reloadable, key) || isReloaded(parent))
}

func (p *settingsPage) explanations(key string) string {
	matches := func(glob string) bool {
		ok, _ := path.Match(glob, key)
		return ok
	}
	var links []string
	for _, row := range explainedIn {
		if slices.ContainsFunc(strings.Fields(row.settings), matches) {
			links = append(links, titledLink(p.t, row.link))
		}
	}
	if links == nil {
		p.t.Errorf("%s has no page: add it to explainedIn", key)
	}
	return strings.Join(links, " and ")
}

// example returns a block for a list of objects and for shownInAFeed, a line for other settings, or "".
func (p *settingsPage) example(s schema.Setting, section string) string {
	parent, name := splitSetting(s.Path)
	isList := s.Type != "" && p.children[s.Path] != nil
	switch {
	case parent == "feeds" && slices.Contains(shownInAFeed, name):
		const item = "\n  - "
		feeds := strings.Split(commentedExample(section), item)
		first := slices.IndexFunc(feeds, regexp.MustCompile(`(?m)^ *`+name+":").MatchString)
		return yamlExample("feeds:" + item + feeds[first])
	case isList && s.Path != "feeds":
		return yamlExample(commentedExample(section))
	case s.Example != "":
		return "Example: " + codeSpan(name+": "+s.Example)
	}
	return ""
}

func feedPaths(names string) (paths []string) {
	for name := range strings.FieldsSeq(names) {
		paths = append(paths, "feeds."+name)
	}
	return paths
}

func splitSetting(key string) (parent, name string) {
	dot := strings.LastIndexByte(key, '.')
	return key[:max(dot, 0)], key[dot+1:]
}
