package main

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/config"
	"freshet/relay/access"
)

func signedWith(t testing.TB, claims jwt.MapClaims) string {
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte("secret"))
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func execute(t *testing.T, args ...string) string {
	var out strings.Builder
	commands.Execute(t.Context(), &cli.Terminal{Stdout: &out, Stderr: &out}, args)
	return out.String()
}

func FuzzFindToken(f *testing.F) {
	f.Add("ada")
	f.Fuzz(func(t *testing.T, subject string) {
		parsePaste(subject)
		token := signedWith(t, jwt.MapClaims{"sub": subject})
		for _, form := range []string{
			"@", " @\r\n", `"@"`, "Bearer @", "-H 'authorization: bearer @'", "Cookie: session=@; a=b",
			"https://relay.example/events/a?access_token=@", "/events/a?from=state&access_token=@&b=c#d",
		} {
			got := parsePaste(strings.Replace(form, "@", token, 1)).tokens
			if !slices.Equal(got, []string{token}) {
				t.Errorf("found %q in %q", got, form)
			}
		}
	})
}

func TestRevocationOutlastsItsToken(t *testing.T) {
	asked := make(chan string, 1)
	relay := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/revoke" {
			asked <- r.FormValue("for")
		}
	}))
	defer relay.Close()
	const day = 24 * time.Hour
	for _, c := range []struct {
		valid, want time.Duration
		flag        string
	}{
		{valid: day, want: 30 * day},
		{valid: 90 * day, want: 90 * day},
		{valid: 90 * day, want: 2 * day, flag: "2d"},
	} {
		token := signedWith(t, jwt.MapClaims{"exp": time.Now().Add(c.valid).Unix()})
		out := execute(t, "revoke", "-admin", relay.URL, "-token", token, "-for", c.flag)
		if len(asked) == 0 {
			t.Fatalf("nothing was revoked: %s", out)
		}
		got, _ := config.ParseDuration(<-asked)
		if got.Round(day) != c.want || strings.Contains(out, "works again") != (c.want < c.valid) {
			t.Errorf("%+v: revoked for %v, and printed %s", c, got, out)
		}
	}
}

func TestShownTokenIsText(t *testing.T) {
	out := execute(t, "token", "-show", signedWith(t, jwt.MapClaims{"sub": "\x1b[2J\ntaken"}))
	if !strings.Contains(out, `\u001b[2J\ntaken`) {
		t.Errorf("want the subject escaped, got %q", out)
	}
}

func TestRevokeMispastedJWT(t *testing.T) {
	asked := make(chan []string, 1)
	relay := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/revoke" {
			asked <- r.URL.Query()["token"]
		}
	}))
	defer relay.Close()
	token := signedWith(t, jwt.MapClaims{"sub": "ada", "exp": 4e9})
	id := access.SignedID(token)
	for _, c := range []struct{ flag, text, id, want string }{
		{"-token", "/events/a?access_token=" + token + ".", id, "the JWT with"},
		{"-token", token[:50] + "\n" + token[50:], id, "the JWT with"},
		{"-token", "Bearer " + token[:50] + "\r\n  " + token[50:], id, "the JWT with"},
		{"-token", token[:len(token)-3], id, "the JWT with"},
		{"-token", token[:len(token)-3] + "\n" + token[len(token)-3:], access.TokenID(token), "the JWT with"},
		{"-token", token[:50], access.TokenID(token[:50]), "damaged JWT"},
		{"-token", token + "\n" + token, id, "the JWT with"},
		{"-token", "eyJrIjoiYSJ9.b.c", access.TokenID("eyJrIjoiYSJ9.b.c"), "not a JWT"},
		{"-token", "key_" + token, access.TokenID("key_" + token), "revoked at least"},
		{"-token", "key=" + token, access.TokenID("key=" + token), "revoked at least"},
		{"-token", "a;access_token=b", access.TokenID("a;access_token=b"), "revoked at least"},
		{"-subject", token, "", "pass it with -token"},
		{"-subject", "HarveyJones", "", "revoked at least"},
	} {
		out := execute(t, "revoke", "-admin", relay.URL, c.flag, c.text)
		var ids []string
		if len(asked) > 0 {
			ids = <-asked
		}
		if c.id != "" && !slices.Contains(ids, c.id) || !strings.Contains(out, c.want) || strings.Contains(out, token[:20]) {
			t.Errorf("%+v: revoked %q, and printed %s", c, ids, out)
		}
	}
}

func TestPasteWithSeveralTokens(t *testing.T) {
	a := signedWith(t, jwt.MapClaims{"sub": "ada"})
	b := signedWith(t, jwt.MapClaims{"sub": "bob", "exp": 4e9})
	const encrypted = "eyJhbGciOiJkaXIiLCJlbmMiOiJBMjU2R0NNIn0..0123456789abcdef.text.tag"
	for _, c := range []struct {
		text      string
		want      []string
		isDamaged bool
	}{
		{"Cookie: profile=" + a + "; session=" + b, []string{a, b}, false},
		{a + "\n" + b + "\n" + a, []string{a, b}, false},
		{"-H 'Authorization: Bearer " + a + "' /events/t?access_token=" + strings.ReplaceAll(b, ".", "%2E"), []string{a, b}, false},
		{"Bearer static\nCookie: session=" + b, []string{b, "static"}, false},
		{"Bearer one\nBearer two", []string{"one", "two"}, false},
		{"a=" + a + "; b=" + b[:50] + "\n" + b[50:], []string{a, b}, false},
		{"a=eyJ0eXAiOiJ4IiwiYSI6MX0; b=" + b, []string{b}, false}, // {"typ":"x","a":1}
		{"a=" + encrypted + "; b=" + b, []string{b}, false},
		{"a=" + a + "; b=" + b[:50], []string{a}, true},
	} {
		if got := parsePaste(c.text); !slices.Equal(got.tokens, c.want) || got.isDamaged != c.isDamaged {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
