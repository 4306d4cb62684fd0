package story

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"freshet/origin"
)

// A release that cannot limit keys must not take a grant for a permission to read the whole topic.
func TestReleaseRefusesGrants(t *testing.T) {
	forReleases(t, releases[:2], func(t *testing.T, old release) {
		const secret = "thirty-two bytes that nobody knows"
		app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if w.Header().Set("Freshet-Keys", "AAPL"); r.Header.Get("Freshet-Limits") != "keys" {
				w.WriteHeader(http.StatusForbidden)
			}
		}))
		t.Cleanup(app.Close)
		token, err := origin.Token{
			Grants: []origin.Grant{{Topics: []string{"quotes"}, Keys: []string{"AAPL"}}}, Expires: time.Now().Add(time.Hour),
		}.Sign(secret)
		if err != nil {
			t.Fatal(err)
		}
		flags := plainFlags("127.0.0.1:0", "access.secret="+secret, "access.ask="+app.URL)
		before, now := startCommand(t, releaseCommand(old.dir(t), flags...)).URL("plain"), startProgram(t, flags...).URL("plain")
		exchange{Method: "POST", Path: "/events/quotes?key=MSFT", Body: "1", Status: http.StatusCreated}.check(t, now)
		id := exchange{Method: "POST", Path: "/events/quotes?key=AAPL", Body: "2", Status: http.StatusCreated}.check(t, now)
		for _, token := range []string{token, ""} {
			exchange{Path: "/events/quotes?from=oldest", Token: token, Status: http.StatusForbidden}.check(t, before)
			exchange{Path: "/events/quotes?from=oldest", Token: token, Status: http.StatusOK, Events: []string{id + " =2"}}.check(t, now)
		}
	})
}
