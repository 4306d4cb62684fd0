// Package dist tests the ways to install freshet, each outside the checkout.
package dist

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

// shell runs a script in dir and returns its output. $SOURCE is the checkout.
func shell(t *testing.T, dir, script string, environ ...string) string {
	t.Helper()
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(append(cmd.Environ(), "SOURCE="+source), environ...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", script, err, out, &stderr)
	}
	return string(out)
}

// relayAnEvent starts an installed binary, publishes and reads an event, and returns the relay's URL.
func relayAnEvent(t *testing.T, binary string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binary, "run", "-until-stdin-ends", "-dev", "-plain", "127.0.0.1:0", "-admin", "off")
	cmd.Dir = t.TempDir()
	relay, err := child.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = relay.Kill() })
	url := relay.URL("plain")
	got := shell(t, cmd.Dir, `curl -fsS -d installed "$URL/events/a?end=true"; curl -fsS "$URL/events/a?from=start"`, "URL="+url)
	if !strings.Contains(got, "data: installed\n") {
		t.Fatalf("%s relayed %q", binary, got)
	}
	return url
}

// The sections of docs/install.md that have commands. A test below runs each.
const (
	fromSource      = "From source"
	releasePackages = "Release packages"
	npmPackage      = "npm package"
	goSDK           = "Go SDK"
)

// installCommands returns a section's commands, with each placeholder replaced by the value after it.
func installCommands(t *testing.T, section string, placeholders ...string) string {
	t.Helper()
	commands := map[string]string{}
	for _, block := range stage.Blocks(t, "install.md") {
		if !block.IsCommand() {
			continue
		}
		if !slices.Contains([]string{fromSource, releasePackages, npmPackage, goSDK}, block.Heading) {
			t.Fatalf("no test runs the commands of install.md under %q", block.Heading)
		}
		commands[block.Heading] += block.Text
	}
	if commands[section] == "" {
		t.Fatalf("install.md has no commands under %q", section)
	}
	return strings.NewReplacer(placeholders...).Replace(commands[section])
}

func TestInstallFromGit(t *testing.T) {
	t.Parallel()
	stage.Program(t, "git")
	dir := t.TempDir()
	// A repository of the working tree, which need not be a clone.
	shell(t, dir, `
		git init -q --bare repo.git
		git() { command git --git-dir="$PWD/repo.git" --work-tree="$SOURCE" -c user.name=test -c user.email=test@example.com "$@"; }
		git add -A && git commit -q --no-gpg-sign -m source`)
	home := filepath.Join(dir, "my home")
	shell(t, dir, installCommands(t, fromSource, "URL", `"file://$PWD/repo.git"`, "$HOME", home))
	shell(t, dir, `rm -rf freshet`)
	url := relayAnEvent(t, filepath.Join(home, ".local/bin/freshet"))

	page, err := os.ReadFile("../../docs/reference/go-sdk.md")
	if err != nil {
		t.Fatal(err)
	}
	program := regexp.MustCompile("(?s)```go\n(package main.*?)```").FindSubmatch(page)[1]
	getSDK := installCommands(t, goSDK, "HOST", "git.example", "COMMIT", "$commit")
	got := shell(t, dir, `
		export GOPRIVATE=git.example GIT_ALLOW_PROTOCOL=https:file GIT_CONFIG_COUNT=1
		export GIT_CONFIG_KEY_0="url.file://$PWD/.insteadOf" GIT_CONFIG_VALUE_0=https://git.example/
		export GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
		export GOMODCACHE="$PWD/modules" GOFLAGS="-modcacherw -trimpath -buildvcs=false" CGO_ENABLED=0
		commit=$(git -C repo.git rev-parse HEAD)
		mkdir sdk && cd sdk && go mod init sdk && echo "$PROGRAM" >main.go
		`+getSDK+`
		go run .`, "PROGRAM="+strings.ReplaceAll(string(program), "http://127.0.0.1:8080", url))
	if got != "goal-3\n" {
		t.Errorf("the SDK's example printed %q", got)
	}
}

// checkLinks checks that a packaged manual has every file that it links to.
func checkLinks(t *testing.T, root string) {
	t.Helper()
	link := regexp.MustCompile(`\]\(([\w./-]+)[#)]`)
	for page := range strings.FieldsSeq(shell(t, root, `find README.md docs cmd -name '*.md'`)) {
		text, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			if _, err := os.Stat(filepath.Join(root, filepath.Dir(page), m[1])); err != nil {
				t.Errorf("%s links to %s, which is not packaged", page, m[1])
			}
		}
	}
}

func TestPackages(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"nfpm", "npm", "dpkg-deb"} {
		stage.Program(t, program)
	}
	dir := t.TempDir()
	shell(t, dir, `cd "$SOURCE"; `+installCommands(t, releasePackages), "VERSION=1.2.3", "DIST="+dir, "PLATFORMS=linux/"+runtime.GOARCH)
	sums := shell(t, dir, `sha256sum --check --ignore-missing SHA256SUMS`)
	if n := strings.Count(sums, ": OK"); n != 3 {
		t.Errorf("%d files have checksums, want 3:\n%s", n, sums)
	}

	t.Run("archive", func(t *testing.T) {
		files := shell(t, dir, `tar xvzf freshet_1.2.3_linux_*.tar.gz`)
		if fixtures := regexp.MustCompile(`(?m)^.*(test|promtool|\.go$).*$`).FindAllString(files, -1); fixtures != nil {
			t.Errorf("the archive has %q", fixtures)
		}
		checkLinks(t, filepath.Join(dir, "freshet"))
		relayAnEvent(t, filepath.Join(dir, "freshet/freshet"))
		versions := shell(t, dir, `freshet/freshet version; cat freshet/deploy/helm/freshet/Chart.yaml`)
		for _, want := range []string{"freshet 1.2.3 ", "\nversion: 1.2.3\n", "\nappVersion: 1.2.3\n"} {
			if !strings.Contains(versions, want) {
				t.Errorf("the binary and the chart lack %q:\n%s", want, versions)
			}
		}
	})
	t.Run("deb", func(t *testing.T) {
		unit := shell(t, dir, `dpkg-deb -x freshet_1.2.3_*.deb root; cat root/usr/lib/systemd/system/freshet.service`)
		start := regexp.MustCompile(`ExecStart=(\S+) run -config (\S+)`).FindStringSubmatch(unit)
		t.Run("configuration", func(t *testing.T) {
			const script = `unshare --mount sh "$SOURCE/deploy/dist/testdata/dpkg" `
			if problem := shell(t, dir, script+`2>&1 || true`); problem != "" {
				t.Skip("needs a mount namespace: " + problem)
			}
			shell(t, dir, script+`freshet_1.2.3_*.deb `+start[2])
		})
		checkLinks(t, filepath.Join(dir, "root/usr/share/doc/freshet"))
		relayAnEvent(t, filepath.Join(dir, "root", start[1]))
	})
	t.Run("npm", func(t *testing.T) {
		relay := stage.Relay(t, "-dev", "-plain", "127.0.0.1:0", "-admin", "off")
		install := installCommands(t, npmPackage, "VERSION", "1.2.3")
		got := shell(t, dir, `
			mkdir project && cd project && cp "$SOURCE/deploy/dist/testdata/"use.{mjs,cts} ../freshet-1.2.3.tgz .
			export npm_config_offline=true npm_config_audit=false npm_config_fund=false
			npm init -y >&2
			{ `+install+` } >&2
			"$SOURCE/.ci/node_modules/.bin/tsc" --noEmit --strict --checkJs --allowJs --module nodenext --target es2023 \
				--skipDefaultLibCheck --typeRoots "$SOURCE/.ci/node_modules/@types" --types node use.mjs >&2
			cp use.cts use.ts
			for modules in "node16 use.cts" "commonjs use.ts"; do
				"$SOURCE/.ci/node_modules/.bin/tsc" --noEmit --strict --target es2023 --skipDefaultLibCheck --module $modules >&2
			done
			test -s node_modules/freshet/README.md
			timeout 60 node use.mjs`, "FRESHET_URL="+relay.URL("plain"))
		if got != "1.10\nhello\n" {
			t.Errorf("the project printed %q", got)
		}
	})
}
