package main

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"freshet/cmd/freshet/internal/words"
)

var (
	// commentTerm matches a JSON or YAML collection, a quotation, or a word with its full stop or colon.
	commentTerm = regexp.MustCompile(`\{"?\w+"?: [^}]*\}|\["[^]]*\]|"[^"]*"|[^\s,;()]+`)
	// looksLikeCode matches placeholders, paths, flags, addresses and the names of settings.
	looksLikeCode = regexp.MustCompile(`[_*{[$=#:]|^[-/~]|[a-z]\.[a-z]|\.\d+\.`)
	// specialValue matches a value whose meaning follows, as in "0s: never".
	specialValue = regexp.MustCompile(`^(0|0s|1|true|false|auto|on|off|none):$`)
	quantity     = regexp.MustCompile(`\b\d\w*`)
)

// markdown converts a text from the comment on key. Literals become code, and other settings links.
func (p *settingsPage) markdown(key, text string) string {
	return commentTerm.ReplaceAllStringFunc(text, func(term string) string {
		word := strings.TrimRight(term, ".:")
		mark := term[len(word):]
		isChoice := mark == ":" && slices.Contains(words.Choices[key], word)
		switch {
		case word == `""`, word == `"*"`, isChoice, specialValue.MatchString(term):
			return codeSpan(word) + mark
		case strings.HasPrefix(word, `"`), looksLikeCode.MatchString(word):
			return p.linkOrCode(key, strings.Trim(word, `"`)) + mark
		}
		return term
	})
}

// linkOrCode links to the setting that name means in the comment on key, if there is one.
func (p *settingsPage) linkOrCode(key, name string) string {
	parent, _ := splitSetting(key)
	for _, target := range []string{key + "." + name, parent + "." + name, name} {
		if _, ok := p.settings[target]; ok && target != key {
			return settingLink(name, target)
		}
	}
	return codeSpan(name)
}

func settingLink(name, key string) string {
	return fmt.Sprintf("[`%s`](#%s)", name, anchorOf(key))
}

func settingLinks(keys []string) string {
	var links []string
	for _, key := range keys {
		_, name := splitSetting(key)
		links = append(links, settingLink(name, key))
	}
	return strings.Join(links, ", ")
}

// titledLink names a link from docs/reference by the page's title and the heading.
func titledLink(t *testing.T, link string) string {
	page, anchor, _ := strings.Cut(link, "#")
	var titles []string
	prose := fenced.ReplaceAllString(readPage(t, path.Join("docs/reference", page)), "")
	for _, m := range heading.FindAllStringSubmatch(prose, -1) {
		title := m[1]
		if titles == nil || anchorOf(title) == anchor {
			titles = append(titles, title)
		}
	}
	return fmt.Sprintf("[%s](%s)", strings.Join(titles, ": "), link)
}

// openingComment returns the comment with which a part of the reference file begins, as prose.
func openingComment(section string) string {
	comment := regexp.MustCompile(`^(#.*\n?)*`).FindString(section)
	prose := regexp.MustCompile(`(?m)^# ?`).ReplaceAllString(comment, "")
	return quotesToCode(strings.TrimSpace(prose))
}

// commentedExample returns the example with which a part of the reference file ends, without its comments.
func commentedExample(section string) string {
	example := regexp.MustCompile(`(?ms)^#\w+:$.*`).FindString(section)
	example = regexp.MustCompile(`(?m)^#`).ReplaceAllString(example, "")
	return regexp.MustCompile(`\s+# .*`).ReplaceAllString(example, "")
}

func yamlExample(text string) string  { return "Example:\n\n```yaml\n" + text + "\n```" }
func codeSpan(text string) string     { return "`" + text + "`" }
func quotesToCode(text string) string { return strings.ReplaceAll(text, `"`, "`") }

func asSentence(text string) string {
	first := min(1, len(text))
	return strings.ToUpper(text[:first]) + text[first:] + "."
}
