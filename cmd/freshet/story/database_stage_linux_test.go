package story

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"freshet/cmd/freshet/child"
)

// A databaseStage runs the commands of "Publishing from a database", with free ports and its own PostgreSQL.
type databaseStage struct {
	t          *testing.T
	db         *postgres
	relay, app string // addresses
	environ    []string
	open       func(url string) browserTab

	// The guide's blocks of commands.
	setup, workers, outbox string
}

func newDatabaseStage(t *testing.T) *databaseStage {
	t.Helper()
	bin := t.TempDir()
	if err := os.Symlink(relayCommand(t).Path, filepath.Join(bin, "freshet")); err != nil {
		t.Fatal(err)
	}
	launcher := fmt.Sprintf("#!/bin/sh\nexec %q \"$@\"\n", findDatabasePython(t))
	if err := os.WriteFile(filepath.Join(bin, "python3"), []byte(launcher), 0o700); err != nil {
		t.Fatal(err)
	}
	free, err := child.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	s := &databaseStage{t: t, db: startPostgres(t, free[0]), relay: free[1], app: free[2], open: startBrowser(t)}
	s.environ = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "PYTHONDONTWRITEBYTECODE=1",
		"FRESHET_LISTEN_PLAIN="+s.relay, "FRESHET_LISTEN_ADMIN=off", "FRESHET_URL=http://"+s.relay, "RELAYS=http://"+s.relay)

	guide := readDoc(t, "guides/database.md")
	guide = mustReplace(t, guide, "postgresql:///scores", s.db.url)
	guide = mustReplace(t, guide, "127.0.0.1:8000", s.app)
	blocks := commandBlock.FindAllStringSubmatch(guide, -1)
	if len(blocks) != 3 {
		t.Fatalf("the guide has %d blocks of commands, and 3 are tested", len(blocks))
	}
	s.setup = blocks[0][1]
	s.workers = blocks[1][1]
	s.outbox = blocks[2][1]
	return s
}

// findDatabasePython also tries Debian's Python, since another one on the PATH lacks Debian's packages.
func findDatabasePython(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"/usr/bin/python3", "python3"} {
		path, err := exec.Command(name, "-c", "import gunicorn, psycopg, sys; print(sys.executable)").Output()
		if err == nil {
			return strings.TrimSpace(string(path))
		}
	}
	t.Skip("psycopg and gunicorn are not installed")
	return ""
}

func mustReplace(t *testing.T, text, old, replacement string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("%q is not in:\n%s", old, text)
	}
	return strings.ReplaceAll(text, old, replacement)
}

// run types a command into a new terminal. It waits until a server is ready, or a client has succeeded.
func (s *databaseStage) run(line string, environ ...string) *daemon {
	s.t.Helper()
	cmd := exec.Command("bash", "-euc", s.setup+"exec "+line)
	cmd.Dir = "../../.."
	cmd.Env = append(append(cmd.Env, s.environ...), environ...)
	d := startDaemon(s.t, cmd, syscall.SIGKILL)
	switch {
	case strings.HasPrefix(line, "freshet run"):
		d.awaitOutput("freshet is ready")
	case strings.Contains(line, "gunicorn"):
		d.awaitOutput("(?s)(Booting worker.*){4}")
	case strings.HasPrefix(line, "python3"): // prints nothing
	case d.awaitExit() != 0 || strings.Contains(d.output.String(), "ERROR"):
		s.t.Fatalf("$ %s\n%s", line, d.output)
	}
	return d
}

// runLine runs the first line of a block that contains a word.
func (s *databaseStage) runLine(block, word string, environ ...string) *daemon {
	s.t.Helper()
	for line := range strings.Lines(block) {
		if strings.Contains(line, word) {
			return s.run(line, environ...)
		}
	}
	s.t.Fatalf("no command has %q:\n%s", word, block)
	return nil
}

// runBlock runs a block as printed, wants its last command to print the score, and ends its programs.
func (s *databaseStage) runBlock(block string) {
	s.t.Helper()
	var last *daemon
	for line := range strings.Lines(block) {
		last = s.run(line)
		defer last.kill()
	}
	if got := last.output.String(); !strings.Contains(got, `"score":"1:0"`) {
		s.t.Fatalf("the last command printed %q, want the score 1:0", got)
	}
}

// editConfig returns the path of a copy of an example's configuration, with one change.
func (s *databaseStage) editConfig(name, old, replacement string) string {
	s.t.Helper()
	text := mustReplace(s.t, readDoc(s.t, "examples/database/"+name), old, replacement)
	path := filepath.Join(s.t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// write sends a request to the workers. Any goroutine may call it.
func (s *databaseStage) write(method, match, score string) {
	s.t.Helper()
	req, err := http.NewRequest(method, "http://"+s.app+"/matches/"+match, strings.NewReader(score))
	if err != nil {
		s.t.Error(err)
		return
	}
	client := http.Client{Timeout: patience}
	res, err := client.Do(req)
	if err != nil {
		s.t.Error(err)
		return
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusNoContent {
		s.t.Errorf("%s %s: %s, want 204", method, match, res.Status)
	}
}

func (s *databaseStage) openPage(relayURL string) *siteTab {
	s.t.Helper()
	site := httptest.NewServer(http.FileServer(http.Dir("testdata/database")))
	s.t.Cleanup(site.Close)
	page := &siteTab{s.t, s.open(site.URL + "/page.html?relay=" + relayURL)}
	page.await("the script has run", `"counts" in window`)
	return page
}

// awaitTable waits until a page shows the table's rows, without a mark.
func (s *databaseStage) awaitTable(page *siteTab) {
	s.t.Helper()
	want := s.db.query(`select string_agg(id || '=' || score, ' ' order by id) from matches`)
	eventually(s.t, "the page equals the table", func() (string, bool) {
		got := page.evaluate(`marks.textContent + "|" + rows.textContent`)
		return fmt.Sprintf("%.2000q (marks|rows), want %.2000q", got, want), got == "|"+want
	})
}
