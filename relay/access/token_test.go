package access

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

func TestClaimNamesAreCaseSensitive(t *testing.T) {
	a := mustNew(t, Config{Secret: testSecret, Read: []string{"users/{sub}"}})
	read := func(topic string, private jwt.MapClaims) Verdict {
		claims := jwt.MapClaims{"sub": "ada"}
		maps.Copy(claims, private)
		return a.now(t, a.request(Read, topic, "", "Authorization: Bearer "+sign(t, jwt.SigningMethodHS256, []byte(testSecret), claims)))
	}
	// The long s folds to s, and sorts after it, so that it would win.
	others := jwt.MapClaims{"Sub": "gold", "\u017fub": "gold", "Exp": "soon", "NBF": 1e12, "Freshet": map[string]any{"read": "*"}}
	expect(t, "the subject's topic", read("users/ada", others), "allowed")
	if v := read("users/gold", others); v.Answer != Forbidden {
		t.Errorf("another user's topic: %+v", v)
	}
}

func TestEd25519HasTwoNames(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	for _, ofKey := range []string{"", "EdDSA", "Ed25519"} {
		set := fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","alg":%q,"x":%q}]}`, ofKey, base64.RawURLEncoding.EncodeToString(public))
		server := puppet(func(*http.Request) (int, http.Header, string) { return http.StatusOK, nil, set })
		a := mustNew(t, Config{Keys: "https://login.example/keys", Transport: server})
		for _, ofToken := range []string{"EdDSA", "Ed25519"} {
			if err := a.Check(sign(t, jwt.SigningMethodEdDSA, private, mayRead("a"), "alg", ofToken)); err != nil {
				t.Errorf("the key says %q and the token %q: %v", ofKey, ofToken, err)
			}
		}
	}
}

// A refusal names a subject only if a known key vouches for it.
func TestSubjectOfARefusal(t *testing.T) {
	a := mustNew(t, Config{Secret: testSecret})
	if err := a.Revoke(Revocation{Token: "stolen", Until: time.Now().Add(time.Hour)}); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		secret string
		claims jwt.MapClaims
		want   string
	}{
		"expired":            {testSecret, jwt.MapClaims{"exp": 1}, "ada"},
		"not valid yet":      {testSecret, jwt.MapClaims{"nbf": 1e11}, "ada"},
		"revoked":            {testSecret, jwt.MapClaims{"jti": "stolen"}, "ada"},
		"another topic":      {testSecret, mayRead("free"), "ada"},
		"forged":             {"guessed", mayRead("paid"), ""},
		"forged and expired": {"guessed", jwt.MapClaims{"exp": 1}, ""},
	} {
		c.claims["sub"] = "ada"
		token := sign(t, jwt.SigningMethodHS256, []byte(c.secret), c.claims)
		if v := a.now(t, a.request(Read, "paid", "", "Authorization: Bearer "+token)); v.Answer == Allowed || v.Subject != c.want {
			t.Errorf("%s: %+v, want a refusal of %q", name, v, c.want)
		}
	}
}
