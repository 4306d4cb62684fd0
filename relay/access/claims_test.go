package access

import (
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

func TestProviderClaims(t *testing.T) {
	type claims = jwt.MapClaims
	const allowed, forbidden = "allowed", "forbidden, token_topic"
	rights := claims{"read": "a"}
	for _, c := range []struct {
		name, claim string
		claims      claims
		topic, want string
	}{
		{"many groups", "", claims{"freshet": rights, "groups": strings.Repeat("g", 12<<10)}, "a", allowed},
		{"JSON in a string", "", claims{"freshet": `{"read":["a"]}`}, "a", allowed},
		{"another shape", "", claims{"freshet": 7}, "a", "not logged in, token_malformed"},
		{"a URL as name", "https://app.example/relay", claims{"https://app.example/relay": rights}, "a", allowed},
		{"nested", "app_metadata.relay", claims{"app_metadata": claims{"relay": rights}}, "a", allowed},
		{"only the named claim", "relay", claims{"freshet": rights}, "a", forbidden},
		{"any valid token", "", claims{}, "news", allowed},
		{"own topic", "", claims{"sub": "ada"}, "users/ada/inbox", allowed},
		{"another's topic", "", claims{"sub": "ada"}, "users/adam/inbox", forbidden},
		{"Auth0", "", claims{"sub": "auth0|123"}, "users/auth0|123/inbox", allowed},
		{"an email address", "", claims{"sub": "ada+x@a.example"}, "inbox/ada+x@a.example", allowed},
		{"numbers", "", claims{"sub": int64(9007199254740993), "jti": 1}, "users/9007199254740993/inbox", allowed},
		{"a slash", "", claims{"sub": "ada/inbox"}, "users/ada/inbox/new", forbidden},
		{"a star", "", claims{"sub": "*"}, "inbox/ada", forbidden},
		{"no subject", "", claims{"sub": nil}, "user-/inbox", forbidden},
	} {
		a := mustNew(t, Config{Secret: testSecret, Claim: c.claim, Read: []string{"news", "users/{sub}/*", "inbox/{sub}", "user-{sub}/*"}})
		bearer := "Authorization: Bearer " + sign(t, jwt.SigningMethodHS256, []byte(testSecret), c.claims)
		expect(t, c.name, a.now(t, a.request(Read, c.topic, "", bearer)), c.want)
		if a.now(t, a.request(Publish, c.topic, "", bearer)).Answer == Allowed {
			t.Errorf("%s: may publish", c.name)
		}
	}
}

func TestReloadNarrowsCachedTokens(t *testing.T) {
	a := mustNew(t, Config{Secret: testSecret, Read: []string{"news"}})
	bearer := "Authorization: Bearer " + sign(t, jwt.SigningMethodHS256, []byte(testSecret), jwt.MapClaims{})
	expect(t, "before", a.now(t, a.request(Read, "news", "", bearer)), "allowed")
	expect(t, "without a token", a.now(t, a.request(Read, "news", "")), "not logged in, no_token")
	if err := a.Reload(Config{Secret: testSecret}); err != nil {
		t.Fatal(err)
	}
	expect(t, "after", a.now(t, a.request(Read, "news", "", bearer)), "forbidden, token_topic")
}
