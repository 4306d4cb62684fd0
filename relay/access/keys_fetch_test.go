package access

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// The fetch that brings a token's key ends just after the key was looked up, so there is none to wait for.
func TestKeyArrivesDuringADecision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
		x := base64.RawURLEncoding.EncodeToString(key.Public().(ed25519.PublicKey))
		provider := puppet(func(*http.Request) (int, http.Header, string) {
			time.Sleep(time.Millisecond)
			return http.StatusOK, nil, fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"new","x":%q}]}`, x)
		})
		a := mustNew(t, Config{Keys: "https://login.example/keys", Transport: provider})
		keys := a.rules.Load().keys
		fetched := make(chan struct{})
		keys.replace(nil, func(*jwt.Token) (any, error) {
			<-fetched
			return nil, errUnknownKey
		})
		keys.fetch(func() { close(fetched) })

		token := sign(t, jwt.SigningMethodEdDSA, key, mayRead("t"), "kid", "new")
		expect(t, "a token of the new key", a.wait(t, a.request(Read, "t", "", "Authorization: Bearer "+token)), "allowed")
	})
}
