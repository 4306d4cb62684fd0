package warnings

import (
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
)

func TestVersionOfAFeedOrView(t *testing.T) {
	const rules = `FRESHET_TOPICS_RULES=[{match: scores/fed/*}, {match: scores/*, version: "{v}"}]`
	for variable, want := range map[string]string{
		`FEEDS=[{url: "http://127.0.0.1:1", topic: scores/a}]`:              "feeds[0]",
		`FEEDS=[{url: "http://127.0.0.1:1", topic: [a, "scores/m-{id}"]}]`:  "feeds[0]",
		`FEEDS=[{template: "http://127.0.0.1:1/{topic}", prefix: scores/}]`: "feeds[0]",
		`FEEDS=[{url: "http://127.0.0.1:1", topic: "scores/fed/{id}"}]`:     "",
		`FEEDS=[{url: "http://127.0.0.1:1", topic: quotes}]`:                "",
		`VIEWS=[{match: matches/*, topic: scores/all}]`:                     "views[0]",
		`VIEWS=[{match: scores/*, prefix: slow/, every: 1s}]`:               "",
	} {
		layers := config.Layers{Environ: []string{rules, "FRESHET_" + variable}}
		c, err := config.Load(layers)
		if err != nil {
			t.Fatal(err)
		}
		if want != "" {
			want = "topics.rules[1].version applies only to publishers, but " + want
		}
		if got := Of(layers, c); len(got) != min(len(want), 1) || !strings.HasPrefix(strings.Join(got, ""), want) {
			t.Errorf("%s: %q, want %q", variable, got, want)
		}
	}
}
