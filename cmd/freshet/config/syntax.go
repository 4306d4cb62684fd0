package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// syntaxHints name the usual causes of the YAML parser's errors. A hint applies if the parser's
// message matches, and so does a line without its quoted strings and its comment.
var syntaxHints = []struct {
	message, line *regexp.Regexp
	hint          string
}{
	{re(`tab character|cannot start any token`), re(`^[ -]*\t`), "a tab is used for indentation: use spaces"},
	{re(`alphabetic or numeric|unknown anchor`), re(`([\[,]|[:-]\s)\s*\*`), `an unquoted * begins a YAML alias: put the value in quotes, like ["*"]`},
	{re(`expected ','`), re(`[\[{,].*\$\{|^\s*\$\{`), `${...} inside [ ] or { } needs quotes, like ["${NAME}"]`},
	{re(`expected ','|expected key`), re(`[\[{,].*[^\s$]\{[\w$.]+\}|[:-]\s+\{[\w$.]+\}\S`), `a value with { } needs quotes here, like "users/{sub}"`},
	{re(`expected`), re(`\[[0-9a-fA-F]*:[0-9a-fA-F:]+\]|[\[,]\s*::`), `an IPv6 address needs quotes, like "[::1]:8080"`},
	{re(`expected`), re(`[\[,]\s*!`), "an unquoted ! begins a YAML tag: put the value in quotes"},
	{re(`cannot start any token`), re("([\\[,]|[:-]\\s)\\s*[@%`]"), "a value that begins with @, % or ` needs quotes"},
	{re(`escape character|hexdecimal`), re(`""`), `a backslash in double quotes begins an escape: use single quotes, like 'C:\keys'`},
	{re(`cannot start any token`), re("^```"), "remove the Markdown code fence"},
	{re(`UTF-8`), re(`\x{FFFD}`), "the file is not UTF-8: save it as UTF-8"},
	{re(`expected ':'`), re(`^\s*\w+[:=]\S`), "write KEY: VALUE, with a space after the colon"},
}

func re(pattern string) *regexp.Regexp { return regexp.MustCompile(pattern) }

var (
	parserError = re(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)`)
	quoted      = re(`"[^"]*"|'[^']*'`)
	comment     = re(`(^|\s)#.*`)
)

// syntax reports an error of the YAML parser. The parser often names the line at which the enclosing
// block begins, so the cause is searched from there on.
func (d *document) syntax(err error, source []byte) {
	match := parserError.FindStringSubmatch(err.Error())
	line, _ := strconv.Atoi(match[1])
	line, text := explainSyntax(strings.Split(string(source), "\n"), line, match[2])
	where := d.name
	if line > 0 {
		where += ":" + strconv.Itoa(line)
	}
	d.problems = append(d.problems, Problem{Where: where, Text: "not YAML: " + text})
}

// explainSyntax returns the line and the hint for a parser's message, or else from and the message.
func explainSyntax(lines []string, from int, message string) (line int, text string) {
	for i := max(from-1, 0); i < len(lines); i++ {
		bare := lines[i]
		if !strings.Contains(message, "UTF-8") { // a bad byte counts in comments too
			bare = withoutText(bare)
		}
		for _, h := range syntaxHints {
			if h.message.MatchString(message) && h.line.MatchString(bare) {
				return i + 1, h.hint
			}
		}
	}
	return from, message
}

// withoutText empties the quoted strings of a line, and removes its comment.
func withoutText(line string) string {
	return comment.ReplaceAllString(quoted.ReplaceAllString(line, `""`), "")
}

// noBreakSpace matches one that stands for white space: in the indentation, around a colon or a
// comma, or at the end of the line.
var noBreakSpace = re(`(^[ -]*|[:,] *)\x{A0}|\x{A0}\s*(:|$)`)

// findNoBreakSpaces notes the lines that have one. YAML takes it for a letter, so the parser fails
// in a later line, or reads other keys and values than the author sees.
func (d *document) findNoBreakSpaces(source []byte) {
	for i, line := range strings.Split(string(source), "\n") {
		if strings.Contains(line, "\u00a0") && noBreakSpace.MatchString(withoutText(line)) {
			d.noBreakSpaces = append(d.noBreakSpaces, Problem{
				Where: d.name + ":" + strconv.Itoa(i+1),
				Text:  "not YAML: a no-break space, as copied from a web page: use a plain space",
			})
		}
	}
}

// needsQuotes reports a value that YAML took for markup. Without this, "secret: !x9" would be valid
// and empty.
func (d *document) needsQuotes(path string, node *yaml.Node) bool {
	var first, meaning string
	empty := node.Kind == yaml.ScalarNode && node.Value == "" && node.Style&^yaml.TaggedStyle == 0
	switch {
	case empty && node.Anchor != "":
		first, meaning = "&", "anchor"
	case empty && node.Style == yaml.TaggedStyle && node.Tag != "!!null" && node.Tag != "!!str":
		first, meaning = "!", "tag"
	default:
		return false
	}
	d.at(node, path, fmt.Sprintf("an unquoted %s begins a YAML %s: put the value in quotes", first, meaning))
	return true
}
