package story

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"freshet/origin"
)

// serveGuidePage serves a guide's HTML, and token as its token.js. The relay is on the same web origin.
func serveGuidePage(t *testing.T, guide, relay, token string) string {
	t.Helper()
	_, rest, _ := strings.Cut(readDoc(t, "guides/"+guide), "```html\n")
	page, _, _ := strings.Cut(rest, "```")
	page = strings.NewReplacer("http://127.0.0.1:8080", "", "http://localhost:8080", "").Replace(page)
	target, err := url.Parse(relay)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(target))
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<!doctype html>", page)
	})
	mux.HandleFunc("/token.js", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "token = %q", token)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}

func TestNotificationsGuideShowsEarlierEvents(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	relay := startRelay(t, "-plain", "127.0.0.1:0").URL("plain")
	site := serveGuidePage(t, "private-notifications.md", relay, "")
	request(t, "POST", relay+"/events/account/7", "shipped")
	tab := &siteTab{t, startBrowser(t)(site)}
	tab.shows("li", "shipped")
	request(t, "POST", relay+"/events/account/7", "delivered")
	tab.shows("li", "delivered", "shipped")
}

func TestTiersGuideReturnsToDelayedPrices(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	relay := startRelay(t, "-plain", "127.0.0.1:0",
		"-set", "access.secret="+examplesSecret, "-set", "access.public=delayed/*").URL("plain")
	expired, err := origin.Token{Read: []string{"quotes/*"}, Expires: time.Now().Add(-time.Hour)}.Sign(examplesSecret)
	if err != nil {
		t.Fatal(err)
	}
	site := serveGuidePage(t, "tiers.md", relay, expired)
	tab := &siteTab{t, startBrowser(t)(site)}
	tab.shows("pre:not(.marked)", "No prices yet.")
	tab.run("upgrade.click()")
	request(t, "POST", relay+"/events/delayed/quotes/us?key=AAPL", "1")
	tab.shows("pre:not(.marked)", "AAPL 1 (delayed)")
}
