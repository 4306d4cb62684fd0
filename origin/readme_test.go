package origin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// The manual's examples of one request per event work as printed, where their interpreter is here, even if the
// relay is silent at first. Only the time that they wait for it is shorter here.
func TestReadmeExamples(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	text, err := os.ReadFile("../docs/reference/publishers.md")
	if err != nil {
		t.Fatal(err)
	}
	_, publishing, _ := strings.Cut(string(text), "## One request per event")
	publishing, _, _ = strings.Cut(publishing, "\n## ")
	run := map[string][]string{
		"sh":     {"sh", "-c", "CODE"},
		"js":     {"node", "--input-type=module", "-e", "CODE"},
		"python": {"python3", "-c", "CODE"},
		"php":    {"php", "-r", "CODE"},
	}
	blocks := regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(publishing, -1)
	languages := map[string]string{"mjs": "js", "py": "python", "php": "php"}
	for _, link := range regexp.MustCompile(`\(\.\./(examples/publish/\w+\.(\w+))\)`).FindAllStringSubmatch(publishing, -1) {
		code, err := os.ReadFile("../docs/" + link[1])
		if err != nil {
			t.Fatal(err)
		}
		blocks = append(blocks, []string{link[0], languages[link[2]], string(code)})
	}
	seen := map[string]int{}
	for _, block := range blocks {
		language, code := block[1], strings.TrimPrefix(block[2], "<?php\n")
		command := run[language]
		if command == nil {
			continue
		}
		seen[language]++
		t.Run(language, func(t *testing.T) {
			program := command[0]
			if language == "sh" {
				program = "curl"
			}
			if _, err := exec.LookPath(program); err != nil {
				t.Skipf("no %s here", program)
			}
			r := newPuppetRelay(t, false)
			args := append([]string(nil), command[1:]...)
			url, acknowledges := r.URL, strings.Contains(code, "ndjson")
			if !acknowledges {
				url = silentAtFirst(t, r)
			}
			args[len(args)-1] = strings.NewReplacer(
				"http://127.0.0.1:8080", url,
				`publish("scores/match-42"`, `publish("scores/match-42#7"`, // only the puppet takes this name
				"-m 10", "-m 1", "timeout(10_000)", "timeout(1_000)", "timeout=10", "timeout=1", `"timeout" => 10`, `"timeout" => 1`,
			).Replace(code)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			out, err := exec.CommandContext(ctx, command[0], args...).CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			want, answer := `scores/match-42 p-1 goal={"score":"1:0"}`, "p-1"
			if language != "sh" {
				want = strings.Replace(want, "42", "42#7", 1)
			}
			if acknowledges {
				want, answer = "tickers/ACME p-1 =1\ntickers/ACME p-2 goal=2", `{"count":2,"id":"p-2"}`
			}
			if got := strings.ReplaceAll(strings.Join(r.Log(), "\n"), ": ", ":"); got != want || !strings.Contains(string(out), answer) {
				t.Errorf("published %q, want %q; printed %q", got, want, out)
			}

			r.mu.Lock()
			r.reject = func(*http.Request) int { return 400 }
			r.mu.Unlock()
			out, _ = exec.CommandContext(ctx, command[0], args...).CombinedOutput()
			if !strings.Contains(string(out), "because") {
				t.Errorf("refused, it does not say why: %q", out)
			}
		})
	}
	for language, n := range map[string]int{"sh": 2, "js": 1, "python": 1, "php": 1} {
		if seen[language] != n {
			t.Errorf("%d examples in %s, want %d", seen[language], language, n)
		}
	}
}

// silentAtFirst returns the URL of a server that never answers the first request, and passes the others to h.
func silentAtFirst(t *testing.T, h http.Handler) string {
	var requests atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if requests.Add(1) == 1 {
			<-t.Context().Done()
			return
		}
		h.ServeHTTP(w, req)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// The program that works only while somebody watches connects again when its connection is silent.
func TestReadmeAudienceAfterSilence(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	node, err := exec.LookPath("node")
	if err != nil {
		t.Skip("no Node on this machine")
	}
	program, err := os.ReadFile("../docs/examples/cameras/cameras.mjs")
	if err != nil {
		t.Fatal(err)
	}
	connections := make(chan bool, 100)
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		connections <- true
		w.(http.Flusher).Flush()
		<-req.Context().Done()
	}))
	defer relay.Close()
	ctx, stop := context.WithCancel(t.Context())
	run := exec.CommandContext(ctx, node, "--input-type=module", "-e", strings.NewReplacer("http://127.0.0.1:8080", relay.URL, "45_000", "100").Replace(string(program)))
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { stop(); _ = run.Wait() }()
	for range 2 {
		select {
		case <-connections:
		case <-time.After(time.Minute):
			t.Fatal("the program waits for a relay that is silent")
		}
	}
}
