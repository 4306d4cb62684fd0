package access

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestTokenFileForms(t *testing.T) {
	const text = "# for the scoreboard\n#old\none # ours\n\n\ttw#o\t#theirs\n"
	wide := strings.Join(strings.Split(text, ""), "\x00")
	for name, file := range map[string]string{
		"UTF-8":              text,
		"BOM, CRLF":          "\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n"),
		"CR":                 strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16LE":           "\xff\xfe" + wide + "\x00",
		"UTF-16BE":           "\xfe\xff\x00" + wide,
		"UTF-16 without BOM": wide + "\x00",
		"Latin-1 comment":    "# f\xfcr uns\n" + text,
	} {
		if got, err := parseTokenFile(string(toUTF8([]byte(file)))); err != nil || !slices.Equal(got, []string{"one", "tw#o"}) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestTokenFileFailsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "tokens")
		config := Config{Publishers: []Publisher{{File: path}}}
		write := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(lookEvery + 1)
			synctest.Wait()
		}
		write("one\r\nhidden words\r\n")
		if _, err := New(config, Host{}); err == nil || !strings.Contains(err.Error(), "line 2") || strings.Contains(err.Error(), "hidden") {
			t.Errorf("two words at the start: %v", err)
		}
		write("one\ntwo\n")
		a := mustNew(t, config)
		a.run(t)
		for _, step := range []struct{ file, valid string }{
			{"one is withdrawn\ntwo\n", "two"}, {"# two\n", ""}, {"one\n", "one"}, {"", ""},
		} {
			write(step.file)
			for _, token := range []string{"one", "two", "is", "#"} {
				v := a.now(t, a.request(Publish, "a", "", "Authorization: Bearer "+token))
				if (v.Answer == Allowed) != (token == step.valid) {
					t.Errorf("%q in %q: %v", token, step.file, v)
				}
			}
		}
	})
}

// Emptying a file withdraws its tokens, so it must neither fail the next start nor admit anybody.
func TestTokenFileMayBeEmpty(t *testing.T) {
	for _, text := range []string{"", "\n", "# withdrawn\n", "\xff\xfe"} {
		path := filepath.Join(t.TempDir(), "tokens")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var logged strings.Builder
		a := mustNewIn(t, Config{Publishers: []Publisher{{File: path}}}, Host{Log: slog.New(slog.NewTextHandler(&logged, nil))})
		if !strings.Contains(logged.String(), "contains no token") {
			t.Errorf("%q logs %q, want a warning", text, &logged)
		}
		for _, header := range []string{"Authorization: Bearer ", "Authorization: Bearer withdrawn", "Accept: */*"} {
			if v := a.now(t, a.request(Publish, "a", "", header)); v.Answer == Allowed {
				t.Errorf("%q admits %q", text, header)
			}
		}
	}
}

func FuzzTokenFile(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00 \x00#\x00\n"))
	f.Add([]byte("a # b\r\nc d"))
	f.Fuzz(func(t *testing.T, file []byte) {
		tokens, _ := parseTokenFile(string(toUTF8(file)))
		for _, token := range tokens {
			if token == "" || token[0] == '#' || strings.ContainsAny(token, " \t\r\n\x00") {
				t.Errorf("%q gives the token %q", file, token)
			}
		}
	})
}
