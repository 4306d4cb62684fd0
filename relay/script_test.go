package relay

import (
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Every page of a site loads the script, so it stays small.
func TestScriptIsSmall(t *testing.T) {
	if n := len(scripts["/freshet.js"].gzipped); n > 14_500 {
		t.Errorf("freshet.js takes %d bytes, compressed; 14,500 are allowed", n)
	}
}

// runNodeJS runs Node in the script's directory.
func runNodeJS(t *testing.T, arguments ...string) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs another program")
	}
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("node is not installed")
	}
	// Go caches a test's result until a file changes that the test itself has looked at.
	err := filepath.WalkDir("script", func(path string, _ fs.DirEntry, err error) error {
		_, statErr := os.Stat(path)
		return errors.Join(err, statErr)
	})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "node", arguments...)
	cmd.Dir = "script"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestScriptIsCurrent(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	if _, err := os.Stat("../.ci/node_modules/esbuild"); err != nil {
		t.Skip("esbuild is not installed")
	}
	runNodeJS(t, "build.mjs", "--check")
}

func TestScriptModules(t *testing.T) {
	runNodeJS(t, "--test", "src/policy.test.js", "src/ages.test.js", "src/marks.test.js", "src/decoders.test.js", "src/surroundings.test.js", "src/tabs.test.js",
		"src/return.test.js", "src/following.test.js", "src/endings.test.js")
}

func TestScriptIsServed(t *testing.T) {
	r := newWithLogs(t, Config{Pages: http.NotFoundHandler()})
	get := func(method, path string, header ...string) *http.Response {
		req := httptest.NewRequest(method, path, nil)
		for i := 0; i < len(header); i += 2 {
			req.Header.Set(header[i], header[i+1])
		}
		w := httptest.NewRecorder()
		r.Handler().ServeHTTP(w, req)
		return w.Result()
	}
	for path, kind := range map[string]string{"/freshet.js": "text/javascript; charset=utf-8", "/freshet.d.ts": "text/plain; charset=utf-8"} {
		want, err := os.ReadFile("script" + path)
		if err != nil {
			t.Fatal(err)
		}
		for _, coding := range []string{"", "gzip"} {
			answer := get("GET", path, "Accept-Encoding", coding)
			body := io.Reader(answer.Body)
			if coding != "" {
				if body, err = gzip.NewReader(body); err != nil {
					t.Fatal(err)
				}
			}
			text, err := io.ReadAll(body)
			if err != nil || string(text) != string(want) {
				t.Errorf("%s, coding %q: not the file: %v", path, coding, err)
			}
			h := answer.Header
			if h.Get("Content-Type") != kind || h.Get("Content-Encoding") != coding || h.Get("Access-Control-Allow-Origin") != "*" {
				t.Errorf("%s, coding %q: headers %v", path, coding, h)
			}
			if again := get("GET", path, "Accept-Encoding", coding, "If-None-Match", h.Get("ETag")); again.StatusCode != http.StatusNotModified {
				t.Errorf("%s, coding %q: asked for changes: %s", path, coding, again.Status)
			}
			if head := get("HEAD", path, "Accept-Encoding", coding); head.StatusCode != 200 || head.Header.Get("ETag") != h.Get("ETag") {
				t.Errorf("HEAD %s, coding %q: %s %v", path, coding, head.Status, head.Header)
			}
		}
		if answer := get("POST", path); answer.StatusCode != http.StatusMethodNotAllowed || answer.Header.Get("Allow") != "GET, HEAD" {
			t.Errorf("POST %s: %s %v", path, answer.Status, answer.Header)
		}
	}
}
