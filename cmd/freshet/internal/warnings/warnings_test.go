package warnings

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
)

func TestSlips(t *testing.T) {
	const secret = "access:\n  secret: HIDDEN\n"
	for _, c := range []struct{ file, variable, feed, want string }{
		{file: "access: {secret: null}", want: "access.secret has no value"},
		{file: "access: {ask: ~}", want: "access.ask has no value"},
		{file: "access: {secret: null}", variable: "FRESHET_ACCESS_SECRET=", want: "access.secret has no value"},
		{file: "access: {secret: null}", variable: "FRESHET_ACCESS_SECRET=HIDDEN"},
		{file: `access: {secret: ""}`},
		{file: "topics: {age: null}"},
		{file: "access: {secret: off}", want: "access.secret is not a switch"},
		{file: secret + "  public: ['*', '!account/*']", want: "access.public[1] excludes nothing"},
		{file: secret + "  read: ['*', '!account/*']", want: "access.read[1] excludes nothing"},
		{file: "compress: {except: ['*', '!scores/*']}"},
		{file: "publish: {tokens: [{token: HIDDEN, topics: []}]}", want: "may publish to all topics"},
		{file: "publish: {tokens: {token: HIDDEN, topics: null}}", want: "may publish to all topics"},
		{file: "publish: {tokens: [{token: HIDDEN, topics: ['*', '!a']}]}", want: "topics[1] excludes nothing"},
		{file: "publish: {tokens: [{token: HIDDEN}]}"},
		{file: "publish: {tokens: []}"},
		{file: "publish: {tokens: [change-me]}"},
		{file: "publish: {tokens: [change-me]}", variable: "FRESHET_LISTEN_PLAIN=:8080", want: "the manual's example"},
		{file: "publish: {tokens: off}", want: "publish.tokens[0] is not a switch"},
		{file: "publish: {tokens: [$HIDDEN]}", want: "not a variable"},
		{variable: "FRESHET_PUBLISH_TOKENS=${HIDDEN}", want: "not a variable"},
		{variable: "FRESHET_FEEDS=http://127.0.0.1:1/?a=b&key=HIDDEN", want: "URL=TOPIC"},
		{feed: "http://127.0.0.1:1/?key=HIDDEN", want: "URL=TOPIC"},
		{feed: "http://127.0.0.1:1/?key=HIDDEN=scores"},
		{feed: "http://127.0.0.1:1/a&b=scores"},
	} {
		file := filepath.Join(t.TempDir(), "freshet.yaml")
		if err := os.WriteFile(file, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		layers := config.Layers{Environ: []string{"FRESHET_CONFIG=" + file, c.variable}}
		if c.feed != "" {
			layers.Set("-feed", "feeds", c.feed)
		}
		loaded, err := config.Load(layers)
		if err != nil {
			t.Errorf("%+v: %v", c, err)
			continue
		}
		got := Of(layers, loaded)
		text := strings.Join(got, "\n")
		if len(got) != min(len(c.want), 1) || !strings.Contains(text, c.want) || strings.Contains(text, "HIDDEN") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
