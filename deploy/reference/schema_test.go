package reference

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"freshet/cmd/freshet/config"
	"freshet/deploy/internal/stage"
)

func compileSchema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	text, err := exec.Command(stage.Program(t, "freshet"), "config", "-schema").Output()
	if err != nil {
		t.Fatal(err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("schema.json", document); err != nil {
		t.Fatal(err)
	}
	return compiler.MustCompile("schema.json")
}

func validate(schema *jsonschema.Schema, text string) error {
	var value any
	if err := yaml.Unmarshal([]byte(text), &value); err != nil {
		return err
	}
	return schema.Validate(value)
}

// The reference file, and every YAML block of the manual that has a section of the configuration.
func TestSchemaAcceptsTheManual(t *testing.T) {
	schema := compileSchema(t)
	if err := validate(schema, config.Reference); err != nil {
		t.Errorf("the reference file: %v", err)
	}
	top, _ := filepath.Glob("../../docs/*.md")
	nested, _ := filepath.Glob("../../docs/*/*.md")
	validated := 0
	for _, page := range append(top, nested...) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
			firstKey := regexp.MustCompile(`(?m)^\w+`).FindString(block[1])
			if schema.Properties[firstKey] == nil {
				continue // a file of Prometheus, Helm or a connector
			}
			validated++
			if err := validate(schema, block[1]); err != nil {
				t.Errorf("%s: %v\n%s", page, err, block[1])
			}
		}
	}
	if validated < 40 {
		t.Errorf("only %d configurations were found", validated)
	}
}

func TestSchemaFindsMistakes(t *testing.T) {
	schema := compileSchema(t)
	for text, valid := range map[string]bool{
		"topics: {events: 1_000, age: 5 min, bytes: 1.5MiB}":              true,
		"topics: {events: '${EVENTS}', age: 0, rules: {match: a}}":        true,
		"access: {secret: [new, old], public: scores/*, query: on}":       true,
		"feeds: [{topic: [a, b], send: [hello, {wait: welcome}]}]":        true,
		"log: {level: Warning, format: '${FORMAT}', authenticated: 'No'}": true,
		"{listen: {http3: off}, feeds: [{format: ''}]}":                   true,
		"log: {level: loud}":                           false,
		"log: {authenticated: nope}":                   false,
		"listen: {http3: maybe}":                       false,
		"topics: {events: -1}":                         false,
		"topics: {rules: [{events: 3}]}":               false,
		"topics: {rules: [{match: a, priority: top}]}": false,
		"feeds: [{updates: patch}]":                    false,
		"topic: {events: 1}":                           false,
		"topics: {events: many}":                       false,
		"topics: {age: 30}":                            false,
		"topics: {bytes: 1 megabyte}":                  false,
		"topics: {rules: [{match: a, ttl: 1s}]}":       false,
		"feeds: {url: 'https://provider.example'}":     false,
		"feeds: [{login: {uri: x}}]":                   false,
		"views: [{match: a, transform: {key: .a}}]":    false,
	} {
		if err := validate(schema, text); (err == nil) != valid {
			t.Errorf("%s: %v, want valid: %v", text, err, valid)
		}
	}
}

// The schema offers the words that "freshet check" lists for a wrong one.
func TestSchemaKnowsTheLoadersWords(t *testing.T) {
	file := filepath.Join(t.TempDir(), "freshet.yaml")
	const wrong = `
log: {level: x, format: x}
listen: {http3: x}
cluster: {name: a, role: x}
topics: {ids: x, rules: [{match: a, ids: x, priority: x}]}
feeds: [{url: "https://provider.example", topic: a, format: x, updates: x}]`
	if err := os.WriteFile(file, []byte(wrong), 0o600); err != nil {
		t.Fatal(err)
	}
	output, _ := exec.Command(stage.Program(t, "freshet"), "check", file).CombinedOutput()
	complaints := regexp.MustCompile(`(\S+): "x" is (?:not one of|neither) (.*)`).FindAllStringSubmatch(string(output), -1)
	if len(complaints) != strings.Count(wrong, ": x") {
		t.Fatalf("not every wrong word is reported:\n%s", output)
	}
	root := compileSchema(t)
	for _, complaint := range complaints {
		setting := root
		for key := range strings.SplitSeq(complaint[1], ".") {
			name, isList := strings.CutSuffix(key, "[0]")
			setting = setting.Properties[name]
			if isList {
				setting = setting.Items.(*jsonschema.Schema)
			}
		}
		words := regexp.MustCompile(`, | nor `).Split(complaint[2], -1)
		if fmt.Sprint(setting.Examples) != fmt.Sprint(words) {
			t.Errorf("%s offers %v, want %v", complaint[1], setting.Examples, words)
		}
	}
}

func TestSchemaDescribesKeys(t *testing.T) {
	sections := compileSchema(t).Properties
	retry := sections["retry"]
	if retry.Default == nil || *retry.Default != "2s" || retry.Description == "" {
		t.Errorf("retry has the default %v and the description %q", retry.Default, retry.Description)
	}
	name := sections["feeds"].Items.(*jsonschema.Schema).Properties["name"]
	if name.Default != nil || !regexp.MustCompile(`^identifies the feed .* resume position$`).MatchString(name.Description) {
		t.Errorf("a feed's name has the default %v and the description %q", name.Default, name.Description)
	}
}
