package relay

import (
	"log/slog"
	"net/http/httptest"
	"testing"

	"freshet/relay/access"
)

func TestPagesLearnWhetherCookiesCount(t *testing.T) {
	const named, other = "https://named.example", "https://other.example"
	cookie, ask := access.Config{Cookie: "login"}, access.Config{Ask: "https://app.example/ask"}
	for _, c := range []struct {
		name, origin, query string
		access              access.Config
		want                string
	}{
		{"allowed only by *", other, "move=true", cookie, "ignored"},
		{"named, and the relay reads no cookies", named, "move=true", access.Config{}, "ignored"},
		{"named, with access.cookie", named, "move=true", cookie, ""},
		{"named, with access.ask", named, "move=true", ask, ""},
		{"no page", "", "move=true", cookie, ""},
		{"an EventSource", other, "", cookie, ""},
	} {
		r, w := new(Relay), httptest.NewRecorder()
		r.policy.Store(newPolicy(&Config{Origins: []string{"*", named}, Access: c.access, Log: slog.New(slog.DiscardHandler)}))
		request := httptest.NewRequest("GET", "/events/t?"+c.query, nil)
		request.Header.Set("Origin", c.origin)
		(&arrival{relay: r, w: w, request: request}).cookieHeaders()
		if got := w.Header().Get("Freshet-Cookies"); got != c.want {
			t.Errorf("%s: Freshet-Cookies is %q, want %q", c.name, got, c.want)
		}
	}
}

func TestPageWithoutTLSIsForeignBehindAProxyWithIt(t *testing.T) {
	for scheme, want := range map[string]bool{"": true, "http": true, "ws": true, "https": false, "wss": false, "HTTPS, http": false} {
		req := httptest.NewRequest("GET", "http://app.example/events/a", nil)
		req.Header.Set("X-Forwarded-Proto", scheme)
		if isOwnOrigin("http://app.example", req) != want || !isOwnOrigin("https://app.example", req) {
			t.Errorf("behind %q, want the https page trusted, and the http page: %v", scheme, want)
		}
	}
}
