package relay

import (
	"net/http"
	"testing"
)

func TestAccepts(t *testing.T) {
	for accept, want := range map[string]bool{
		"text/event-stream":                        true,
		"text/html, TEXT/event-stream;q=0.9":       true,
		"text/event-stream;q=0":                    false,
		"text/event-stream; charset=utf-8; q=0.00": false,
		"*/*":                  false,
		"":                     false,
		"text/event-streaming": false,
	} {
		if got := accepts(http.Header{"Accept": {accept}}, "text/event-stream"); got != want {
			t.Errorf("Accept: %s: %v", accept, got)
		}
	}
}

func TestPrefersGzip(t *testing.T) {
	for _, c := range []struct {
		want    bool
		accepts []string
	}{
		{false, nil},
		{false, []string{""}},
		{true, []string{"gzip"}},
		{true, []string{"gzip, deflate, br, zstd"}}, // Chromium
		{true, []string{"br", "GZIP;q=0.1"}},
		{true, []string{"x-gzip"}},
		{true, []string{"*"}},
		{true, []string{"identity;q=0.5, *;q=0.6"}},
		{true, []string{"gzip;q=1.0, identity;q=1"}},
		{false, []string{"gzip;q=0"}},
		{false, []string{"gzip;q=0.000, *"}},
		{false, []string{"*;q=0"}},
		{false, []string{"br, deflate"}},
		{false, []string{"identity, gzip;q=0.5"}},
		{false, []string{"gzip;q=x"}},
		{false, []string{"gzip;q=-1"}},
		{false, []string{"gzip;q=NaN"}},
		{false, []string{"gzipped"}},
	} {
		if got := prefersGzip(http.Header{"Accept-Encoding": c.accepts}); got != c.want {
			t.Errorf("%q: %v", c.accepts, got)
		}
	}
}

func TestClientsThatBufferGzipGetPlainStreams(t *testing.T) {
	r := newTestRelay(t, Config{})
	for agent, accepted := range map[string]string{
		"Faraday v2":                         "gzip;q=1.0,deflate;q=0.6,identity;q=0.3",
		"Apache-HttpClient/4.5.14 (Java/17)": "gzip,deflate",
	} {
		for query, want := range map[string]string{"": "", "every=1s": "", "from=state&delta=true": "", "segment=1s": "gzip"} {
			h := ask(r, "HEAD", "/events/t?"+query, "", "Accept-Encoding", accepted, "User-Agent", agent).Header()
			if got := h.Get("Content-Encoding"); got != want {
				t.Errorf("%s with %q: the coding is %q, want %q", agent, query, got, want)
			}
		}
	}
}
