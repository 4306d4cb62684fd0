package story

import (
	"bytes"
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/internal/tools/faultproxy"
)

// The Node module that replaces the npm package resumable-stream does what that does, though its connections break.
func TestResumableStream(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	node, err := exec.LookPath("node")
	if err != nil {
		t.Skip("no Node on this machine")
	}
	// Most connections live long enough for one request, about 4 KB: the module gives up when nine in a row do not.
	for name, set := range map[string][]func(*faultproxy.Config){"at peace": nil, "cut": {breaking(3, 15_000)}} {
		t.Run(name, func(t *testing.T) {
			relay := startProgram(t, "-dev", "-plain", "127.0.0.1:0", "-admin", "off", "-set", "retry=50ms", "-set", "drain=100ms")
			ctx, cancel := context.WithTimeout(t.Context(), hangLimit)
			defer cancel()
			between := newProxy(t, relay.URL("plain"), set...)
			out, err := exec.CommandContext(ctx, node, "testdata/resumable/stream.mjs", between.URL(), relay.URL("plain")).CombinedOutput()
			if err != nil || !strings.HasSuffix(string(out), "fine\n") {
				t.Fatalf("%v\n%s", err, out)
			}
			t.Logf("%d connections were cut", between.Cuts())
		})
	}
}

// Many proxies read a whole request before they pass it on, or before they pass on its response.
func TestResumableStreamThroughABufferingProxy(t *testing.T) {
	t.Parallel()
	relay := startProgram(t, "-dev", "-plain", "127.0.0.1:0", "-admin", "off", "-set", "retry=50ms", "-set", "drain=100ms")
	target, _ := url.Parse(relay.URL("plain"))
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.ErrorLog = log.New(io.Discard, "", 0) // readers hang up
	between := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err != nil {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		forward.ServeHTTP(w, r)
	}))
	defer between.Close()
	ctx, cancel := context.WithTimeout(t.Context(), hangLimit)
	defer cancel()
	out, err := exec.CommandContext(ctx, "node", "testdata/resumable/stream.mjs", between.URL, between.URL).CombinedOutput()
	if err != nil || !strings.HasSuffix(string(out), "fine\n") {
		t.Fatalf("%v\n%s", err, out)
	}
}

// Neither a text whose maker has died nor a relay that went away without a word makes anybody wait for long, and nobody takes the end of a text
// for all of it.
func TestResumableStreamGivesUp(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	node, err := exec.LookPath("node")
	if err != nil {
		t.Skip("no Node on this machine")
	}
	for _, script := range []string{"gone.mjs", "silent.mjs", "lost.mjs", "foreign.mjs"} {
		t.Run(script, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if out, err := exec.CommandContext(ctx, node, "testdata/resumable/"+script).CombinedOutput(); err != nil || string(out) != "fine\n" {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}
