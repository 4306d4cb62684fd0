package schema

import (
	"reflect"
	"slices"
	"strconv"
	"testing"

	"freshet/cmd/freshet/config"
)

func settingsByPath(t *testing.T) map[string]Setting {
	t.Helper()
	settings, err := Settings()
	if err != nil {
		t.Fatal(err)
	}
	byPath := map[string]Setting{}
	for _, s := range settings {
		byPath[s.Path] = s
	}
	return byPath
}

func TestSettingsHaveEveryProperty(t *testing.T) {
	settings := settingsByPath(t)
	var check func(path string, n *node)
	check = func(path string, n *node) {
		if n.Items != nil {
			n = n.Items
		}
		for name, property := range n.Properties {
			at := join(path, name)
			if settings[at].Description == "" {
				t.Errorf("%s is missing, or has no description", at)
			}
			check(at, property)
		}
	}
	check("", describe("", reflect.TypeFor[config.Config](), nil))
}

func TestExamplesAreNotDefaults(t *testing.T) {
	settings := settingsByPath(t)
	for _, want := range []Setting{
		{Path: "topics.events", Type: "integer", Default: "4096"},
		{Path: "topics.rules.events", Type: "integer", Unset: "topics.events", Example: "10000"},
		{Path: "topics.rules.match", Type: "string", Required: true, Example: "scores/*"},
		{Path: "feeds.name", Type: "string", Unset: "its topic or prefix", Example: "scores"},
		{Path: "feeds.topic", Type: "string, or list of strings", Example: "scores/all"},
		{Path: "feeds.max_event", Type: "size", Default: "256KiB"},
		{Path: "feeds.demand.max_keys", Type: "integer", Unset: strconv.Itoa(new(config.Demand).Limit())},
	} {
		got := settings[want.Path]
		got.Description = ""
		if got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

// A zero often stands for a default that is applied after loading, so the manual cannot assume none.
func TestQuantitiesStateTheirDefault(t *testing.T) {
	for path, s := range settingsByPath(t) {
		needsDefault := slices.Contains([]string{"integer", "number", "duration", "size", "boolean"}, s.Type)
		if needsDefault && s.Default == "" && s.Unset == "" && !s.Required {
			t.Errorf(`%s has no default: end its comment in freshet.yaml with "; unset: ..."`, path)
		}
	}
}
