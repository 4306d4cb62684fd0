package mirror

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/relay"
)

func except(patterns ...string) func(*relay.Config) {
	return func(c *relay.Config) { c.Compress.Except = patterns }
}

// The lengths of gzip and of deltas leak at a mirror as they would at its upstream.
func TestCompressExceptIsInherited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, smallLimits, except("secret*"))
		first := newMirror(t, "", []*site{o})
		second, overriding := newMirror(t, "", []*site{first}), newMirror(t, "", []*site{o}, except("!*"))
		value := strings.Repeat("a long value ", 200)
		want := func(m *site, topic string, compressed bool) {
			t.Helper()
			o.change("POST", topic+"?key=k", value)
			for _, query := range []string{"?from=state", "?from=state&format=json"} {
				req := httptest.NewRequestWithContext(t.Context(), "GET", pathOf(topic+query), nil)
				req.Header.Set("Accept-Encoding", "gzip")
				res, _ := m.RoundTrip(req)
				if res.Body.Close(); (res.Header.Get("Content-Encoding") == "gzip") != compressed {
					t.Errorf("%s%s: %d %v", topic, query, res.StatusCode, res.Header)
				}
			}
			take := m.watch(topic+"?from=state&delta=true", "")
			for _, suffix := range []string{"1", "2", "3"} {
				o.change("POST", topic+"?key=k", value+suffix)
				time.Sleep(time.Second)
			}
			if text := take(); strings.Contains(text, "delta:") != compressed {
				t.Errorf("%s: %s", topic, text)
			}
		}
		want(second, "secret", false)
		want(first, "secret2", false)
		want(overriding, "secret", true)
		want(second, "open", true)
		o.reload(except("open"))
		want(second, "open", false)
		want(second, "secret", true)
	})
}
