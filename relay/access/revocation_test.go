package access

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// decideNewToken decides about a token of a subject that is issued now, and can be decided again later.
func decideNewToken(t *testing.T, a *Authorizer, subject string) func() Verdict {
	claims := mayRead("t")
	claims["sub"], claims["iat"] = subject, time.Now().Unix()
	token := sign(t, jwt.SigningMethodHS256, []byte(testSecret), claims)
	return func() Verdict { return a.now(t, a.request(Read, "t", "", "Authorization: Bearer "+token)) }
}

func mustRevoke(t *testing.T, a *Authorizer, subject string, lasts time.Duration) {
	t.Helper()
	if err := a.Revoke(Revocation{Subject: subject, Until: time.Now().Add(lasts)}); err != nil {
		t.Fatal(err)
	}
}

// iat has whole seconds, so a token of the revocation's second may be older than the revocation.
func TestRevocationCoversItsOwnSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := mustNew(t, Config{Secret: testSecret})
		before := decideNewToken(t, a, "user")
		time.Sleep(time.Second / 2)
		mustRevoke(t, a, "user", time.Hour)
		expect(t, "a token of the same second", before(), "forbidden, token_revoked")
		time.Sleep(time.Second / 2)
		expect(t, "a token of the next second", decideNewToken(t, a, "user")(), "allowed")
	})
}

func TestSecondRevocationDoesNotShortenTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := mustNew(t, Config{Secret: testSecret})
		token := decideNewToken(t, a, "user")
		time.Sleep(time.Second)
		mustRevoke(t, a, "user", time.Hour)
		mustRevoke(t, a, "user", time.Minute)
		time.Sleep(2 * time.Minute)
		a.revoked.expire(time.Now())
		expect(t, "the token after the second revocation has expired", token(), "forbidden, token_revoked")
	})
}

func TestRevocationOfTokensWithOddTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := mustNew(t, Config{Secret: testSecret})
		decide := func(subject string, iat int64) Verdict {
			claims := mayRead("t")
			claims["sub"], claims["iat"] = subject, iat
			token := sign(t, jwt.SigningMethodHS256, []byte(testSecret), claims)
			return a.now(t, a.request(Read, "t", "", "Authorization: Bearer "+token))
		}
		before := time.Now()
		mustRevoke(t, a, "user", time.Hour)
		time.Sleep(time.Second)
		now := time.Now()
		expect(t, "earlier milliseconds", decide("user", before.UnixMilli()), "forbidden, token_revoked")
		expect(t, "later milliseconds", decide("user", now.UnixMilli()), "allowed")
		expect(t, "microseconds", decide("user", before.UnixMicro()), "forbidden, token_revoked")
		expect(t, "within the skew", decide("user", now.Unix()+5), "allowed")
		expect(t, "beyond the skew", decide("user", now.Unix()+6), "forbidden, token_revoked")
		expect(t, "another user's local time", decide("other", now.Unix()+7200), "allowed")
	})
}
