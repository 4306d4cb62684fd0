package relay

import (
	"net/http"
	"testing"

	"freshet/relay/access"
)

// A browser adds HTTP authentication to the WebSocket of any page, so it counts only for trusted ones.
func TestWebSocketIgnoresHTTPAuthenticationOfOtherSites(t *testing.T) {
	const login = "Basic dXNlcjpwYXNzd29yZA=="
	application := roundTripper(func(req *http.Request) (*http.Response, error) {
		status := http.StatusUnauthorized
		if req.Header.Get("Authorization") == login {
			status = http.StatusOK
		}
		return &http.Response{StatusCode: status, Body: http.NoBody}, nil
	})
	r := serveRelay(t, Config{
		Origins: []string{"*", pageOrigin},
		Access:  access.Config{Ask: "http://app.test/", Transport: application},
	})
	url := "ws://" + r.plain + "/events/a"
	dialSocket(t, url, "Origin", pageOrigin, "Authorization", login).want("open")
	dialSocket(t, url, "Origin", "https://stranger.example", "Authorization", login).want("retry 4401")
}
