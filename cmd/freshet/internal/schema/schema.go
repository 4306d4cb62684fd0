// Package schema describes the configuration file: as a JSON Schema for editors, and as a list of
// settings for the manual.
//
// The keys and their types come from config.Config, and the descriptions from the comments of
// config.Reference. The schema allows whatever the loader reads. It knows no ranges, and no rules that
// involve several keys: "freshet check" does.
package schema

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/words"
)

// A node is a schema. Draft 7 is the one that all editors know.
type node struct {
	Schema      string           `json:"$schema,omitempty"`
	Title       string           `json:"title,omitempty"`
	Description string           `json:"description,omitempty"`
	Default     any              `json:"default,omitempty"`
	Type        []string         `json:"type,omitempty"`
	Pattern     string           `json:"pattern,omitempty"`
	Examples    []string         `json:"examples,omitempty"` // editors offer them for completion
	Minimum     *int             `json:"minimum,omitempty"`
	Maximum     *int             `json:"maximum,omitempty"`
	Items       *node            `json:"items,omitempty"`
	Properties  map[string]*node `json:"properties,omitempty"`
	Required    []string         `json:"required,omitempty"`
	Additional  any              `json:"additionalProperties,omitempty"` // false, or a *node
}

// JSON returns the schema of the configuration file.
func JSON() ([]byte, error) {
	root := describe("", reflect.TypeFor[config.Config](), readReference(config.Reference))
	root.Schema, root.Title = "http://json-schema.org/draft-07/schema#", "freshet configuration"
	return json.MarshalIndent(root, "", "  ")
}

// describe returns the schema of the setting at path. The items of a list have the list's path.
func describe(path string, t reflect.Type, entries map[string]entry) *node {
	if t.Kind() == reflect.Pointer {
		return describe(path, t.Elem(), entries)
	}
	if n := describeScalar(path, t); n != nil {
		return n
	}
	switch t.Kind() {
	case reflect.Slice:
		item := describe(path, t.Elem(), entries)
		if t.Elem() == reflect.TypeFor[config.Feed]() {
			return &node{Type: []string{"array", "null"}, Items: item}
		}
		return oneOrList(item)
	case reflect.Map:
		return &node{Type: []string{"object", "null"}, Additional: describe(path, t.Elem(), entries)}
	case reflect.Struct:
		return describeSection(path, t, entries)
	}
	panic(fmt.Sprintf("schema: %s has the unknown type %v", path, t))
}

func describeSection(path string, t reflect.Type, entries map[string]entry) *node {
	section := &node{Type: []string{"object", "null"}, Properties: map[string]*node{}, Additional: false}
	if t == reflect.TypeFor[config.Token]() || t == reflect.TypeFor[config.Step]() { // their short form is a text
		section.Type = append(text().Type, "object")
	}
	for field := range t.Fields() {
		name, isKey := field.Tag.Lookup("key")
		if !isKey {
			continue
		}
		at := join(path, name)
		property := describe(at, field.Type, entries)
		property.Description, property.Default = entries[at].comment, entries[at].value
		section.Properties[name] = property
	}
	if section.Properties["match"] != nil { // a rule or a view
		section.Required = []string{"match"}
	}
	return section
}

// describeScalar returns nil for a list, a map or a section.
func describeScalar(path string, t reflect.Type) *node {
	switch {
	case path == "log.level":
		return oneOf(words.Choices[path], "warning")
	case words.Choices[path] != nil:
		return oneOf(words.Choices[path])
	case t == reflect.TypeFor[config.HTTP3]():
		http3 := written(anyCase(slices.Concat([]string{"auto"}, words.True, words.False)), "boolean", "integer")
		http3.Examples = []string{"auto", "on", "off"}
		return http3
	case path == "access.secret", path == "feeds.topic", t == reflect.TypeFor[config.SelfSigned]():
		return oneOrList(text())
	case t == reflect.TypeFor[time.Duration]():
		duration := written(`0|([\d.]+ *[A-Za-zµμ]+ *)+`, "integer")
		duration.Maximum = new(0) // only 0 needs no unit
		return duration
	case t == reflect.TypeFor[config.Bytes]():
		return written(`[\d_.eE+]+ *([kmgtKMGT][iI]?)?[bB]?`, "integer")
	}
	switch t.Kind() {
	case reflect.String:
		return text()
	case reflect.Bool:
		return written(anyCase(slices.Concat(words.True, words.False)), "boolean", "integer")
	case reflect.Int:
		count := written(`[\d_.eE+]+`, "integer")
		count.Minimum = new(0)
		return count
	case reflect.Float64:
		return written(`[\d_.eE+-]+`, "number")
	}
	return nil
}

// text is any scalar, since the loader reads 42 or true as it is written. null leaves the default.
func text() *node { return &node{Type: []string{"string", "number", "boolean", "null"}} }

// written is a value of one of the types, or a string that matches the pattern or has a ${VARIABLE}.
func written(pattern string, types ...string) *node {
	return &node{Type: append(types, "string", "null"), Pattern: `^\s*(` + pattern + `)\s*$|\$\{`}
}

// oneOrList allows a list of items, and one item that stands for a list of one.
func oneOrList(item *node) *node {
	either := *item
	either.Type = append([]string{"array"}, item.Type...)
	either.Items = item
	return &either
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}
