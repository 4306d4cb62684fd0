package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSlipsGetARemedy(t *testing.T) {
	for line, want := range map[string]string{
		"serve":                       "did you mean run?",
		"start":                       "did you mean run?",
		"rnu":                         "did you mean run?",
		"validate":                    "did you mean check?",
		"topic":                       "did you mean topics?",
		"help pubish":                 "did you mean publish?",
		"fly":                         `"fly" (see`,
		"check -config freshet.yaml":  "write freshet check FILE",
		"check --config=freshet.yaml": "write freshet check FILE",
		"tail scores/*":               "no wildcards",

		"tail http://127.0.0.1:1/events/scores":      "with -url",
		"publish http://127.0.0.1:1/events/scores x": "with -url",
	} {
		if status, out := outcomeOf(t, strings.Fields(line)...); status != 2 || !strings.Contains(out, want) {
			t.Errorf("%s: status %d, want 2 and %q in %s", line, status, want, out)
		}
	}
}

func TestAdminTakesAnAddress(t *testing.T) {
	listener := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "{}")
	}))
	defer listener.Close()
	address := listener.Listener.Addr().String()
	for _, form := range []string{address, strings.TrimPrefix(address, "127.0.0.1")} {
		if status, out := outcomeOf(t, "topics", "-admin", form); status != 0 {
			t.Errorf("-admin %s: status %d, %s", form, status, out)
		}
	}
}
