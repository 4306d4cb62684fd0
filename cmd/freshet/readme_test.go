package main

import (
	"flag"
	"regexp"
	"slices"
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/schema"
)

// Keys, commands and flags that the README and the manual name are there.
func TestReadmeNamesWhatThereIs(t *testing.T) {
	some := 0
	settings := allSettings(t)
	for _, page := range manualPages() {
		t.Run(page, func(t *testing.T) { some += namesWhatThereIs(t, settings, readPage(t, page)) })
	}
	if some < 200 {
		t.Errorf("only %d keys and commands are recognised", some)
	}
}

// namesWhatThereIs returns how many keys and commands the text names.
func namesWhatThereIs(t *testing.T, settings []schema.Setting, text string) (some int) {
	keys := config.Keys()
	sections := map[string]bool{}
	for _, key := range keys {
		section, _, _ := strings.Cut(key, ".")
		sections[section] = true
	}
	// Helm's --set names a value of the chart, not a key.
	for _, m := range regexp.MustCompile("(?:`|[^-]-set )([a-z0-9_]+)((?:\\.[a-z0-9_]+)*)[`:=]").FindAllStringSubmatch(text, -1) {
		key := m[1] + m[2]
		exists := slices.ContainsFunc(keys, func(k string) bool { return k == key || strings.HasPrefix(k, key+".") })
		if m[0] == "`"+key+"`" { // the keys of a list's items can be named by their path, but not set by it
			exists = exists || slices.ContainsFunc(settings, func(s schema.Setting) bool { return s.Path == key })
		}
		if sections[m[1]] && !exists {
			t.Errorf("it names the key %s, and there is none", key)
		} else if sections[m[1]] {
			some++
		}
	}
	for _, m := range regexp.MustCompile(`(?m)(?:bin/|^|\x60)freshet ([a-z]+)((?: -[a-z0-9-]+)?)`).FindAllStringSubmatch(text, -1) {
		c := commands.Find(m[1])
		if c == nil {
			if m[1] != "relays" && m[1] != "is" { // a sentence that begins with the name
				t.Errorf("it names the command %s, and there is none", m[1])
			}
			continue
		}
		flags := flag.NewFlagSet(c.Name, flag.ContinueOnError)
		c.Define(flags)
		if name := strings.TrimLeft(m[2], " -"); name != "" && flags.Lookup(name) == nil {
			t.Errorf("it names the flag -%s of %s, and there is none", name, c.Name)
		}
		some++
	}
	return some
}
