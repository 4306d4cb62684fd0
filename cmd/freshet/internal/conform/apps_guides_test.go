package conform

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/internal/rig"
)

// A project has the text of each of its files.
type project map[string]string

// guideBlocks returns the guide's code blocks in a language.
func guideBlocks(t *testing.T, language string) (texts []string) {
	t.Helper()
	guide, err := os.ReadFile(filepath.Join(checkout, "docs/guides/apps.md"))
	must(t, err)
	for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(guide, -1) {
		texts = append(texts, string(block[1]))
	}
	if texts == nil {
		t.Fatalf("the guide has no block in %s", language)
	}
	return texts
}

// projects returns new projects as the platform's tools create them, with what the guide adds.
func (a app) projects(t *testing.T) map[string]project {
	switch a.language {
	case "java":
		const application = "plugins { application }\napplication { mainClass = \"Watchlist\" }\n"
		const repositories = "repositories { mavenCentral() }\n"
		const central = "dependencyResolutionManagement {\nrepositoriesMode.set(RepositoriesMode.FAIL_ON_PROJECT_REPOS)\n" + repositories + "}\n"
		settings := "include(\":app\")\n" + guideBlocks(t, "gradle")[0]
		dependencies := guideBlocks(t, "gradle")[1]
		watchlist := guideBlocks(t, "java")[0]
		return map[string]project{
			"gradle-init": {
				"settings.gradle":                  settings,
				"app/build.gradle":                 strings.Replace(application, "{ application }", "{ id 'application' }", 1) + repositories + dependencies,
				"app/src/main/java/Watchlist.java": watchlist,
			},
			"as-android-studio": {
				"settings.gradle.kts":              central + settings,
				"app/build.gradle.kts":             application + dependencies,
				"app/src/main/java/Watchlist.java": watchlist,
			},
		}
	case "dart":
		return map[string]project{"dart-create": {
			"pubspec.yaml":       "name: watchlist\nenvironment:\n  sdk: ^3.0.0\n" + guideBlocks(t, "text")[0],
			"bin/watchlist.dart": guideBlocks(t, "dart")[0],
		}}
	default:
		return map[string]project{"swift-package": {
			"Package.swift":      guideBlocks(t, "swift")[0],
			"Sources/main.swift": guideBlocks(t, "swift")[1],
		}}
	}
}

// create writes a project beside a copy of the client, where the guide expects the checkout.
func (a app) create(t *testing.T, p project, relayAddress string) (folder string) {
	parent := t.TempDir()
	client := filepath.Join("relay/apps", a.language)
	must(t, os.CopyFS(filepath.Join(parent, "freshet", client), os.DirFS(filepath.Join(checkout, client))))
	folder = filepath.Join(parent, "watchlist")
	for name, text := range p {
		file := filepath.Join(folder, name)
		must(t, os.MkdirAll(filepath.Dir(file), 0o700))
		must(t, os.WriteFile(file, []byte(strings.ReplaceAll(text, "127.0.0.1:8080", relayAddress)), 0o600))
	}
	return folder
}

func TestAppsWatchlists(t *testing.T) {
	eachApp(t, func(t *testing.T, a app) {
		for name, p := range a.projects(t) {
			t.Run(name, func(t *testing.T) { a.runWatchlist(t, p) })
		}
	})
}

func (a app) runWatchlist(t *testing.T, p project) {
	relay, err := rig.StartRelay(rig.Loopback, rig.Settings{})
	must(t, err)
	defer relay.Stop()
	put := func(symbol, price string) {
		must(t, relay.Publish(rig.Item{Topic: quotes, Key: symbol, Data: price}))
	}

	folder := a.create(t, p, relay.Address)
	must(t, a.toolchain(t, "build-project", folder).Run())
	screen := child.NewTranscript()
	program := a.toolchain(t, "run-project", folder)
	program.Stdout = screen
	keyboard, err := program.StdinPipe()
	must(t, err)
	must(t, program.Start())
	t.Cleanup(func() { _ = program.Wait() }) // the end of the test's context kills it
	shows := func(line string) {
		t.Helper()
		must(t, screen.Await("(?m)^"+regexp.QuoteMeta(line)+"\n\\z", 2*time.Minute))
	}

	shows("no prices")
	put("AAPL", "231.10")
	put("MSFT", "428.50")
	put("NVDA", "140.25")
	shows("AAPL 231.10, MSFT 428.50")
	put("AAPL", "231.20")
	shows("AAPL 231.20, MSFT 428.50")
	_, err = io.WriteString(keyboard, "\n")
	must(t, err)
	shows("AAPL 231.20, NVDA 140.25")
	relay.Drain()
	const dimmed = "\x1b[2mAAPL 231.20, NVDA 140.25\x1b[0m"
	shows(dimmed + " (stale)")
	if !strings.Contains(screen.String(), dimmed+"\n") {
		t.Errorf("the warning came with the mark:\n%s", screen)
	}
}
