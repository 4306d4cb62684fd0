package warnings

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"freshet/cmd/freshet/config"
)

// bareVariable matches a value that a shell would replace, and the configuration does not.
var bareVariable = regexp.MustCompile(`^\$[A-Z_][A-Z0-9_]*$`)

var (
	// accessPath matches the settings whose default is to check nothing.
	accessPath  = regexp.MustCompile(`^(access\.(secret|keys|ask|issuer|audience)|listen\.admin_token)$`)
	tokenTopics = regexp.MustCompile(`^publish\.tokens(\[\d+\])?\.topics$`)
)

func notAVariable(path string) string {
	return path + ` begins with $, but is text and not a variable: in the file, write "${NAME}"`
}

// slips describes the values of a valid file that were probably meant otherwise.
func slips(layers config.Layers) (warnings []string) {
	file, _ := config.Lookup(layers.Environ, "FRESHET_CONFIG")
	var root yaml.Node
	text, err := os.ReadFile(cmp.Or(layers.File, file))
	if err != nil || yaml.Unmarshal(text, &root) != nil {
		return nil // there is none, or it has changed since it was loaded
	}
	var visit func(path string, node *yaml.Node)
	visit = func(path string, node *yaml.Node) {
		isNull := node.Kind == yaml.ScalarNode && node.Tag == "!!null"
		isEmptyList := node.Kind == yaml.SequenceNode && len(node.Content) == 0
		switch {
		case isOverridden(layers, path):
		case tokenTopics.MatchString(path) && (isNull || isEmptyList):
			warnings = append(warnings, path+` is empty, so the token may publish to all topics: delete the token, or write ["*"]`)
		case isNull && (node.Value == "" || accessPath.MatchString(path)):
			warnings = append(warnings, path+" has no value, so its default applies: give it one, or delete the line")
		case bareVariable.MatchString(node.Value):
			warnings = append(warnings, notAVariable(path))
		case node.Kind == yaml.SequenceNode:
			for i, item := range node.Content {
				visit(fmt.Sprintf("%s[%d]", path, i), item)
			}
		case node.Kind == yaml.MappingNode:
			for i := 0; i < len(node.Content); i += 2 {
				name := strings.Trim(strconv.Quote(node.Content[i].Value), `"`) // without control characters
				visit(path+"."+name, node.Content[i+1])
			}
		}
	}
	for _, document := range root.Content {
		for i := 0; i < len(document.Content); i += 2 {
			if section := document.Content[i+1]; section.Tag != "!!null" { // an empty section is usual
				visit(document.Content[i].Value, section)
			}
		}
	}
	return warnings
}

// isOverridden reports whether a variable or flag replaces the file's value of a key with one that is not empty.
func isOverridden(layers config.Layers, key string) bool {
	value, _ := config.Lookup(layers.Environ, config.Variable(key))
	replaces := func(s config.Setting) bool { return s.Key == key && s.Text != "" && key != "feeds" }
	return value != "" || slices.ContainsFunc(layers.Flags, replaces)
}

// wholeURL matches a URL=TOPIC that is also a plain URL whose last parameter has a value.
var wholeURL = regexp.MustCompile(`\?(.*&)?[^=&]+=[^=&]*$`)

// feedsWithoutTopics describes the feeds of flags and variables that seem to lack their =TOPIC.
func feedsWithoutTopics(layers config.Layers) (warnings []string) {
	variable := config.Setting{Flag: config.Variable("feeds"), Key: "feeds"}
	variable.Text, _ = config.Lookup(layers.Environ, variable.Flag)
	for _, s := range append([]config.Setting{variable}, layers.Flags...) {
		isYAML := strings.HasPrefix(strings.TrimSpace(s.Text), "[")
		if s.Key == "feeds" && !isYAML && slices.ContainsFunc(strings.Fields(s.Text), wholeURL.MatchString) {
			warnings = append(warnings, s.Flag+` is URL=TOPIC, so the text after the query's last "=" is the topic, `+
				"which logs and metrics show: if that text belongs to the URL, add =TOPIC")
		}
	}
	return warnings
}
