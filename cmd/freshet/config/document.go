package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"strconv"

	"go.yaml.in/yaml/v3"
)

// A document reads one YAML file into a configuration.
//
// It walks the nodes itself and does not decode into the struct. So every value is read as in the other layers, and all mistakes
// are found at once, each with its line.
type document struct {
	*loader
	name      string   // of the file, for messages
	variables []string // of the environment, NAME=value each
}

func (d *document) read(text []byte) {
	d.findNoBreakSpaces(text)
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	var root yaml.Node
	switch err := decoder.Decode(&root); {
	case errors.Is(err, io.EOF):
		return // an empty file sets nothing
	case err != nil:
		d.syntax(err, text)
		return
	}
	if d.feedsOnly {
		root.Content[0] = onlyFeeds(root.Content[0])
	}
	d.section("", root.Content[0], reflect.ValueOf(d.config).Elem())

	var second yaml.Node
	if err := decoder.Decode(&second); !errors.Is(err, io.EOF) {
		if err != nil {
			d.syntax(err, text)
			return
		}
		d.at(&second, "", "a second document: only one is allowed")
	}
}

// at reports a mistake at node.
func (d *document) at(node *yaml.Node, path, text string) {
	d.problems = append(d.problems, Problem{Where: d.place(node), Key: path, Text: text})
}

func (d *document) place(node *yaml.Node) string {
	return d.name + ":" + strconv.Itoa(node.Line)
}

// section reads a mapping into the struct v.
func (d *document) section(path string, node *yaml.Node, v reflect.Value) {
	var known []string
	byName := map[string]reflect.Value{}
	for name, field := range fields(v) {
		known = append(known, name)
		byName[name] = field
	}
	d.mapping(path, node, func(name string, key, value *yaml.Node) {
		field, ok := byName[name]
		if !ok && isNull(value) && nearest(name, known) == "" { // it may be a secret that has lost its key
			d.at(key, path, "a word without \": VALUE\" is an "+unknownKey(path, name, known))
			return
		}
		if !ok {
			d.at(key, join(path, name), unknownKey(path, name, known))
			return
		}
		d.origin[join(path, name)] = d.place(key)
		d.value(join(path, name), value, field)
	})
}

// mapping calls entry for each key of a mapping; a null one is empty.
func (d *document) mapping(path string, node *yaml.Node, entry func(name string, key, value *yaml.Node)) {
	if isNull(node) {
		return
	}
	if node.Kind != yaml.MappingNode {
		d.at(node, path, "must be a mapping, KEY: VALUE a line, not "+kind(node))
		return
	}
	seen := map[string]int{}
	for i := 0; i < len(node.Content); i += 2 {
		key, value := node.Content[i], node.Content[i+1]
		if key.Kind != yaml.ScalarNode {
			d.at(key, path, "a key must be a plain word, not "+kind(key))
			continue
		}
		if first, ok := seen[key.Value]; ok {
			d.at(key, join(path, key.Value), fmt.Sprintf("is set in line %d already", first))
			continue
		}
		seen[key.Value] = key.Line
		entry(key.Value, key, value)
	}
}

// value reads one value of any kind.
func (d *document) value(path string, node *yaml.Node, v reflect.Value) {
	if d.needsQuotes(path, node) || isNull(node) {
		d.blank = append(d.blank, path)
		return // "key:" with nothing after it leaves the default
	}
	if path == secretKey && node.Kind == yaml.SequenceNode {
		d.secrets(node)
		return
	}
	switch target := v.Addr().Interface().(type) {
	case *[]Feed:
		if node.Kind != yaml.SequenceNode {
			d.at(node, path, "must be a list, one \"- url: ...\" a feed, not "+kind(node))
			return
		}
		list(d, path, node, target, d.feed)
	case *[]Step:
		list(d, path, node, target, d.step)
	case *[]KeyPair:
		*target = sections[KeyPair](d, path, node)
	case *[]View:
		*target = sections[View](d, path, node)
	case **Rules:
		*target = d.rules(path, node)
	case *[]Token:
		list(d, path, node, target, d.token)
	case *[]string:
		list(d, path, node, target, d.text)
	case *map[string]string:
		*target = map[string]string{}
		d.mapping(path, node, func(name string, key, value *yaml.Node) {
			d.origin[join(path, name)] = d.place(key)
			var text string
			d.value(join(path, name), value, reflect.ValueOf(&text).Elem())
			(*target)[name] = text
		})
	case *SelfSigned:
		if node.Kind == yaml.SequenceNode {
			target.On = true
			list(d, path, node, &target.Names, d.text)
			return
		}
		d.scalar(path, node, v)
	default:
		if isSection(v.Type()) {
			d.section(path, node, v)
			return
		}
		d.scalar(path, node, v)
	}
}

// list reads a list, or one value that stands for a list of one.
func list[T any](d *document, path string, node *yaml.Node, target *[]T, read func(path string, item *yaml.Node) T) {
	items := []*yaml.Node{node}
	if node.Kind == yaml.SequenceNode {
		items = node.Content
	}
	*target = nil
	for i, item := range items {
		itemPath := fmt.Sprintf("%s[%d]", path, i)
		d.origin[itemPath] = d.place(item)
		*target = append(*target, read(itemPath, item))
	}
}

// sections reads a list of structs. An empty list is nil, like the default.
func sections[T any](d *document, path string, node *yaml.Node) (all []T) {
	list(d, path, node, &all, func(path string, item *yaml.Node) (section T) {
		d.section(path, item, reflect.ValueOf(&section).Elem())
		return section
	})
	return all
}

func (d *document) feed(path string, node *yaml.Node) Feed {
	feed := defaultFeed()
	d.value(path, d.topicList(path, node, &feed), reflect.ValueOf(&feed).Elem())
	feed.HasRetry = d.origin[join(path, "retry")] != ""
	return feed
}

// token reads a token alone, or with the topics that it is limited to.
func (d *document) token(path string, node *yaml.Node) (token Token) {
	if node.Kind == yaml.MappingNode {
		d.section(path, node, reflect.ValueOf(&token).Elem())
	} else {
		token.Token = d.credential(path, node)
	}
	return token
}

func (d *document) text(path string, node *yaml.Node) (text string) {
	if !d.needsQuotes(path, node) {
		d.scalar(path, node, reflect.ValueOf(&text).Elem())
	}
	return text
}

func (d *document) scalar(path string, node *yaml.Node, v reflect.Value) {
	if node.Kind != yaml.ScalarNode {
		d.at(node, path, "must be one value, not "+kind(node))
		d.unreadable = append(d.unreadable, path)
		return
	}
	text, err := expand(node.Value, d.variables)
	if err == nil {
		d.noteReferences(path, node.Value)
		d.noteEmptyReference(path, node.Value, text)
		err = setText(v, text)
	}
	if err != nil {
		d.at(node, path, err.Error()+d.sourceNote(path))
		d.unreadable = append(d.unreadable, path)
		d.lacksVariable = d.lacksVariable || errors.Is(err, errNotSet)
	}
}

// noteReferences records the variables that have put text into the value at path.
func (d *document) noteReferences(path, written string) {
	for _, match := range reference.FindAllStringSubmatch(written, -1) {
		name := match[1]
		if value, _ := Lookup(d.variables, name); value == "" {
			continue
		}
		if d.references == nil {
			d.references = map[string][]string{}
		}
		d.references[path] = append(d.references[path], "${"+name+"}")
	}
}

// kind describes a node in an error.
func kind(node *yaml.Node) string {
	switch node.Kind {
	case yaml.MappingNode:
		if node.Style == yaml.FlowStyle && len(node.Content) == 2 && isNull(node.Content[1]) {
			return "a mapping: a value that begins with { needs quotes"
		}
		return "a mapping"
	case yaml.SequenceNode:
		return "a list"
	case yaml.AliasNode:
		return "an alias (*" + node.Value + "): aliases are not read here"
	}
	return "text" // which may have a secret in it
}

func isNull(node *yaml.Node) bool {
	return node.Kind == yaml.ScalarNode && node.Tag == "!!null"
}

// reference is ${NAME}, ${NAME:-fallback}, or $$ for one dollar sign.
var reference = regexp.MustCompile(`\$\$|\$\{([A-Za-z_][A-Za-z0-9_]*)(:-([^}]*))?\}|\$\{`)

var errNotSet = errors.New("is not set")

// expand replaces references to environment variables. It works on single values after the YAML was parsed, so that no variable
// can add YAML.
func expand(text string, environ []string) (string, error) {
	var err error
	expanded := reference.ReplaceAllStringFunc(text, func(match string) string {
		if match == "$$" {
			return "$"
		}
		part := reference.FindStringSubmatch(match)
		name, fallback := part[1], part[3]
		if name == "" {
			err = fmt.Errorf("%q: write ${NAME} or ${NAME:-fallback}, and $$ for a dollar sign", withoutSecrets(text))
			return ""
		}
		value, ok := Lookup(environ, name)
		if !ok || value == "" && part[2] != "" {
			if part[2] == "" {
				err = fmt.Errorf("the environment variable %s %w", name, errNotSet)
			}
			return fallback
		}
		return value
	})
	return expanded, err
}
