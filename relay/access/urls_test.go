package access

import (
	"testing"
	"testing/synctest"

	"github.com/golang-jwt/jwt/v5"
)

// Logging the failed fetch must not crash the relay.
func TestMalformedKeysURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := mustNew(t, Config{Secret: testSecret, Keys: "https://login.example:port/keys"})
		a.run(t)
		synctest.Wait()
		token := sign(t, jwt.SigningMethodHS256, []byte(testSecret), mayRead("t"))
		expect(t, "a token signed with the secret", a.now(t, a.request(Read, "t", "", "Authorization: Bearer "+token)), "allowed")
	})
}
