package schema

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/words"
)

// A Setting is a key of the configuration file. Its texts are written like the comments of
// config.Reference, with literals in double quotes. At most one of Default, Unset and Required is set.
type Setting struct {
	Path        string // the keys of a list's items continue the list's path: feeds.url
	Type        string // "" for a section
	Description string
	Default     string // in YAML
	Unset       string // what applies without the key, in words
	Required    bool
	Example     string // in YAML; only within a list's items
}

// Settings returns all keys, each before the keys that it contains.
func Settings() ([]Setting, error) {
	// The reference has only examples of feeds, so their defaults come from a feed that sets nothing else.
	c, err := config.Load(config.Layers{Environ: []string{"FRESHET_FEEDS=https://origin.example/=topic"}})
	if err != nil {
		return nil, err
	}
	c.Feeds[0].URL = nil
	c.Feeds[0].Topic = ""
	return settingsBelow("", reflect.ValueOf(c), readReference(config.Reference)), nil
}

func settingsBelow(path string, v reflect.Value, entries map[string]entry) (settings []Setting) {
	v = element(v)
	if v.Kind() != reflect.Struct {
		return nil
	}
	for field, value := range v.Fields() {
		if name, isKey := field.Tag.Lookup("key"); isKey {
			at := join(path, name)
			settings = append(settings, newSetting(at, value, entries[at]))
			settings = append(settings, settingsBelow(at, value, entries)...)
		}
	}
	return settings
}

// element follows pointers, and lists to their first item. Where there is none, it takes the zero value.
func element(v reflect.Value) reflect.Value {
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return element(v.Elem())
	case v.Kind() == reflect.Slice && v.Len() > 0:
		return element(v.Index(0))
	case v.Kind() == reflect.Pointer, v.Kind() == reflect.Slice:
		return element(reflect.Zero(v.Type().Elem()))
	}
	return v
}

// unsetClause has the groups: what applies without the key, and the end of that sentence.
var unsetClause = regexp.MustCompile(`[;.] [Uu]nset: (.*?)(\. |$)`)

// newSetting describes a key. loaded is its value if the file leaves it out.
func newSetting(path string, loaded reflect.Value, e entry) Setting {
	s := Setting{Path: path, Type: typeName(path, loaded.Type())}
	s.Description, s.Required = strings.CutPrefix(e.comment, "required: ")
	if !e.isExample {
		s.Default = e.text
		return s
	}
	unset := unsetClause.FindStringSubmatch(s.Description)
	switch {
	case !loaded.IsZero(), loaded.Kind() == reflect.Bool:
		s.Default = fmt.Sprint(loaded.Interface())
	case unset != nil:
		s.Unset = unset[1]
		s.Description = strings.Replace(s.Description, unset[0], unset[2], 1)
	}
	switch e.text {
	case `""`, "[]", s.Default, strings.Trim(s.Unset, `"`): // these would show nothing new
	default:
		s.Example = e.text
	}
	return s
}

var typeNames = map[reflect.Type]string{
	reflect.TypeFor[string]():            "string",
	reflect.TypeFor[bool]():              "boolean",
	reflect.TypeFor[int]():               "integer",
	reflect.TypeFor[float64]():           "number",
	reflect.TypeFor[time.Duration]():     "duration",
	reflect.TypeFor[[]string]():          "list of strings",
	reflect.TypeFor[map[string]string](): "map of strings",
	reflect.TypeFor[config.Bytes]():      "size",
	reflect.TypeFor[config.HTTP3]():      `"auto", "on" or "off"`,
	reflect.TypeFor[config.SelfSigned](): "boolean, or list of strings",
	reflect.TypeFor[[]config.Token]():    "list of strings or objects",
	reflect.TypeFor[[]config.Step]():     "list of strings or objects",
}

func typeName(path string, t reflect.Type) string {
	choices := words.Choices[path]
	switch {
	case choices != nil:
		last := len(choices) - 1
		return fmt.Sprintf(`"%s" or "%s"`, strings.Join(choices[:last], `", "`), choices[last])
	case path == "access.secret", path == "cluster.key", path == "feeds.topic", path == "feeds.url":
		return "string, or list of strings"
	case typeNames[t] != "":
		return typeNames[t]
	case t.Kind() == reflect.Pointer:
		return typeName(path, t.Elem())
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct:
		return "list of objects"
	case t.Kind() == reflect.Struct:
		return ""
	}
	panic(fmt.Sprintf("schema: %s has the unknown type %v", path, t))
}
