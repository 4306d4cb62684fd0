package access

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

func TestOpen(t *testing.T) {
	a := mustNew(t, Config{})
	expect(t, "read", a.now(t, a.request(Read, "a", "")), "allowed")
	expect(t, "publish", a.now(t, a.request(Publish, "a", "")), "forbidden, no_token")
	expect(t, "publish with a token", a.now(t, a.request(Publish, "a", "", "Authorization: Bearer x")), "forbidden, no_token")
}

// A token lets its client read what it names, wherever it comes from.
func TestRead(t *testing.T) {
	a := mustNew(t, Config{Secret: testSecret, Public: []string{"news/*"}, Cookie: "login", Query: true})
	token := sign(t, jwt.SigningMethodHS256, []byte(testSecret), mayRead("account/1", "scores/*"))
	for _, c := range []struct {
		topic, query, header, want string
	}{
		{"account/1", "", "", "not logged in, no_token"},
		{"account/1", "", "Authorization: Bearer " + token, "allowed"},
		{"account/1", "", "Authorization: bearer  " + token, "allowed"},
		{"account/1", "", "Cookie: a=b; login=" + token, "allowed"},
		{"account/1", "access_token=" + token, "", "allowed"},
		{"account/1", "", "Authorization: Basic " + token, "not logged in, no_token"},
		{"account/1", "", "Cookie: other=" + token, "not logged in, no_token"},
		{"scores/match/42", "", "Authorization: Bearer " + token, "allowed"},
		{"account/2", "", "Authorization: Bearer " + token, "forbidden, token_topic"},
		{"news/today", "", "", "allowed"},
		{"news/today", "", "Authorization: Bearer nonsense", "allowed"},
		{"news", "", "", "not logged in, no_token"},
	} {
		expect(t, c.topic+" with "+c.query+c.header, a.now(t, a.request(Read, c.topic, c.query, c.header)), c.want)
	}
	both := a.request(Read, "account/1", "", "Authorization: Bearer opaque", "Cookie: login="+token)
	expect(t, "a bearer token of somebody else's, and a cookie", a.now(t, both), "allowed")
}

// A publisher sees the subscribers of the topics that it may publish to, whichever of the settings says so. Nobody else does.
func TestWatch(t *testing.T) {
	a := mustNew(t, Config{Secret: testSecret, Public: []string{"*"}, Publishers: []Publisher{
		{Token: "one", Topics: []string{"a", "scores/*"}}, {Token: "one", Topics: []string{"b"}}, {Token: "all"},
	}})
	signed := func(rights string, patterns ...string) string {
		return sign(t, jwt.SigningMethodHS256, []byte(testSecret), jwt.MapClaims{"freshet": map[string]any{rights: patterns}})
	}
	for _, c := range []struct{ token, want, shows string }{
		{"one", "allowed", "a b scores/1"},
		{"all", "allowed", "a b c scores/1"},
		{signed("publish", "c"), "allowed", "c"},
		{signed("read", "*"), "forbidden, token_topic", ""},
		{"nonsense", "not logged in, token_malformed", ""},
		{"", "not logged in, no_token", ""},
	} {
		v := a.now(t, a.request(Watch, "", "", "Authorization: Bearer "+c.token))
		expect(t, c.token, v, c.want)
		var shown []string
		for _, topic := range []string{"a", "b", "c", "scores/1"} {
			if v.Shows(topic) {
				shown = append(shown, topic)
			}
		}
		if got := strings.Join(shown, " "); got != c.shows {
			t.Errorf("%q sees the subscribers of %q, want %q", c.token, got, c.shows)
		}
	}
	expect(t, "without tokens", mustNew(t, Config{}).now(t, a.request(Watch, "", "")), "forbidden, no_token")
}

// Forged tokens and invalid ones let nobody in.
func TestTokensRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			t.Fatal(err)
		}
		public, err := x509.MarshalPKIXPublicKey(own.Public())
		if err != nil {
			t.Fatal(err)
		}
		text := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})
		path := filepath.Join(t.TempDir(), "key.pem")
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		stranger, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		secret := []byte(testSecret)
		with := func(name string, value any) jwt.MapClaims {
			c := mayRead("*")
			c["iss"], c["aud"] = "https://login.example", "relay"
			c[name] = value
			return c
		}
		a := mustNew(t, Config{Secret: testSecret, Keys: path, Issuer: "https://login.example", Audience: "relay"})
		good := with("sub", "ada")
		counted := map[Reason]float64{}
		withoutExpiry := sign(t, jwt.SigningMethodHS256, secret, with("exp", nil))
		for _, c := range []struct{ name, token, want string }{
			{"good", sign(t, jwt.SigningMethodHS256, secret, good), "allowed"},
			{"good, with a public key", sign(t, jwt.SigningMethodRS256, own, good), "allowed"},
			{"good, with another padding", sign(t, jwt.SigningMethodPS512, own, good), "allowed"},
			{"several audiences", sign(t, jwt.SigningMethodHS256, secret, with("aud", []string{"other", "relay"})), "allowed"},
			{"nearly valid, by another clock", sign(t, jwt.SigningMethodHS256, secret, with("nbf", time.Now().Add(time.Second).Unix())), "allowed"},
			{"no algorithm", sign(t, jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, good), "not logged in, token_algorithm"},
			{"another algorithm", sign(t, jwt.SigningMethodHS512, secret, good), "not logged in, token_algorithm"},
			{"the public key as a secret", sign(t, jwt.SigningMethodHS256, text, good), "not logged in, token_signature"},
			{"another secret", sign(t, jwt.SigningMethodHS256, []byte("x"), good), "not logged in, token_signature"},
			{"no secret", sign(t, jwt.SigningMethodHS256, []byte{}, good), "not logged in, token_signature"},
			{"another key", sign(t, jwt.SigningMethodES256, stranger, good), "not logged in, token_signature"},
			{"a critical extension", sign(t, jwt.SigningMethodHS256, secret, good, "crit", "b64"), "not logged in, token_algorithm"},
			{"expired", sign(t, jwt.SigningMethodHS256, secret, with("exp", time.Now().Add(-time.Second).Unix())), "not logged in, token_expired"},
			{"expired now", sign(t, jwt.SigningMethodHS256, secret, with("exp", time.Now().Unix())), "not logged in, token_expired"},
			{"never expires", withoutExpiry, "not logged in, token_claim_missing"},
			{"not yet valid", sign(t, jwt.SigningMethodHS256, secret, with("nbf", time.Now().Add(time.Minute).Unix())), "not logged in, token_not_yet_valid"},
			{"another audience", sign(t, jwt.SigningMethodHS256, secret, with("aud", "other")), "not logged in, token_audience"},
			{"another issuer", sign(t, jwt.SigningMethodHS256, secret, with("iss", "other")), "not logged in, token_issuer"},
			{"no audience", sign(t, jwt.SigningMethodHS256, secret, with("aud", nil)), "not logged in, token_claim_missing"},
			{"64 KiB of claims", sign(t, jwt.SigningMethodHS256, secret, with("x", strings.Repeat("x", 64<<10))), "not logged in, token_too_long"},
			{"no JWT", "x", "not logged in, token_malformed"},
			{"dots", "..", "not logged in, token_malformed"},
			{"no topics", sign(t, jwt.SigningMethodHS256, secret, with("freshet", map[string]any{"read": []string{}})), "forbidden, token_topic"},
			{"no claim of freshet's", sign(t, jwt.SigningMethodHS256, secret, with("freshet", nil)), "forbidden, token_topic"},
		} {
			for range 2 { // the second time it may be remembered
				v := a.now(t, a.request(Read, "a", "", "Authorization: Bearer "+c.token))
				expect(t, c.name, v, c.want)
				counted[v.Reason]++
			}
		}
		for reason, n := range counted {
			if got := testutil.ToFloat64(a.metrics.decision(Read, reason)); got != n {
				t.Errorf("%v decisions are counted as %q, want %v", got, reason, n)
			}
		}
	})
}

// A valid token stops being valid when it expires.
func TestTokenExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := mustNew(t, Config{Secret: testSecret})
		r := a.request(Read, "a", "", "Authorization: Bearer "+sign(t, jwt.SigningMethodHS256, []byte(testSecret), mayRead("a")))
		v := a.now(t, r)
		expect(t, "before", v, "allowed")
		ends, again := v.Grant.Ends(time.Now())
		if left := time.Until(ends); left != time.Hour || !again.IsZero() {
			t.Errorf("ends in %v, to be looked at at %v", left, again)
		}
		time.Sleep(time.Hour)
		expect(t, "after", a.now(t, r), "not logged in, token_expired")
	})
}

func TestQueryIsOff(t *testing.T) {
	a := mustNew(t, Config{Secret: testSecret})
	token := sign(t, jwt.SigningMethodHS256, []byte(testSecret), mayRead("*"))
	v := a.now(t, a.request(Read, "a", "access_token="+token))
	expect(t, "a token in the query", v, "not logged in, no_token")
	if !strings.Contains(v.Detail, "access.query") {
		t.Errorf("a token in the query is refused with %q, which does not say what to configure", v.Detail)
	}
}

// What lets read does not let publish: a browser sends cookies along with other sites' requests.
func TestPublish(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(file, []byte("filed\n\n older \n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a := mustNew(t, Config{Secret: testSecret, Cookie: "login", Query: true, Publishers: []Publisher{
		{Token: "all"}, {Token: "some", Topics: []string{"scores/*", "news"}}, {Token: "some", Topics: []string{"more"}}, {File: file},
	}})
	signed := func(claims jwt.MapClaims) string { return sign(t, jwt.SigningMethodHS256, []byte(testSecret), claims) }
	token := signed(jwt.MapClaims{"sub": "ada", "freshet": map[string]any{"publish": "scores/*"}})
	bearer := "Authorization: Bearer "
	for _, c := range []struct{ topic, query, header, want string }{
		{"scores/1", "", "", "not logged in, no_token"},
		{"scores/1", "", bearer + "all", "allowed"},
		{"scores/1", "", bearer + "some", "allowed"},
		{"more", "", bearer + "some", "allowed"},
		{"a", "", bearer + "some", "forbidden, token_topic"},
		{"a", "", bearer + "filed", "allowed"},
		{"a", "", bearer + "older", "allowed"},
		{"a", "", bearer + "none", "not logged in, token_malformed"},
		{"scores/1", "", bearer + token, "allowed"},
		{"a", "", bearer + token, "forbidden, token_topic"},
		{"a", "", bearer + signed(mayRead("*")), "forbidden, token_topic"},
		{"scores/1", "", "Cookie: login=" + token, "not logged in, no_token"},
		{"scores/1", "access_token=" + token, "", "not logged in, no_token"},
	} {
		expect(t, c.topic+" with "+c.query+c.header, a.now(t, a.request(Publish, c.topic, c.query, c.header)), c.want)
	}

	// Publish keys belong to a subject, else to a token.
	who := func(token string) string {
		return a.now(t, a.request(Publish, "scores/1", "", bearer+token)).Publisher
	}
	again := signed(jwt.MapClaims{"sub": "ada", "jti": "2", "freshet": map[string]any{"publish": "scores/*"}})
	other := signed(jwt.MapClaims{"sub": "bob", "freshet": map[string]any{"publish": "scores/*"}})
	nobody := signed(jwt.MapClaims{"jti": "2", "freshet": map[string]any{"publish": "scores/*"}})
	if who(token) != who(again) {
		t.Error("two tokens of a subject are two publishers")
	}
	seen := map[string]string{}
	for name, p := range map[string]string{"ada": who(token), "bob": who(other), "nobody": who(nobody), "all": who("all"), "some": who("some")} {
		if other := seen[p]; other != "" || p == "" {
			t.Errorf("%s is the publisher %q, as is %q", name, p, other)
		}
		seen[p] = name
	}
}

func TestRevoke(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := mustNew(t, Config{Secret: testSecret, Publishers: []Publisher{{Token: "static"}}})
		issue := func(subject, id string) string {
			c := mayRead("*")
			c["sub"], c["jti"], c["iat"] = subject, id, time.Now().Unix()
			return sign(t, jwt.SigningMethodHS256, []byte(testSecret), c)
		}
		read := func(token string) Verdict {
			return a.now(t, a.request(Read, "a", "", "Authorization: Bearer "+token))
		}
		ada, adaToo, bob, bobToo := issue("ada", "1"), issue("ada", "2"), issue("bob", "3"), issue("bob", "4")
		opened := read(ada)
		time.Sleep(time.Minute)
		now := time.Now()
		for _, r := range []Revocation{{Subject: "ada"}, {Token: "3"}, {Token: TokenID("static")}} {
			r.Until = now.Add(time.Hour)
			if err := a.Revoke(r); err != nil {
				t.Fatal(err)
			}
		}
		expect(t, "a revoked subject", read(ada), "forbidden, token_revoked")
		expect(t, "its other token", read(adaToo), "forbidden, token_revoked")
		expect(t, "a revoked token", read(bob), "forbidden, token_revoked")
		expect(t, "another of that subject", read(bobToo), "allowed")
		expect(t, "a static token", a.now(t, a.request(Publish, "a", "", "Authorization: Bearer static")), "forbidden, token_revoked")
		if ends, _ := opened.Grant.Ends(now); !ends.IsZero() {
			t.Errorf("what was opened with a revoked token ends at %v", ends)
		}
		time.Sleep(time.Second)
		expect(t, "a subject that has logged in again", read(issue("ada", "5")), "allowed")
		a.revoked.expire(now.Add(time.Hour))
		if n := a.revoked.len(); n != 0 {
			t.Errorf("%d revocations are remembered for ever", n)
		}
	})
}

// A signature can be written in several ways. All of them are the revoked token.
func TestRevokedTokenWithAnotherSignature(t *testing.T) {
	a := mustNew(t, Config{Secret: testSecret})
	token := sign(t, jwt.SigningMethodHS256, []byte(testSecret), mayRead("*"))
	const digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	last := len(token) - 1
	same := token[:last] + string(digits[strings.IndexByte(digits, token[last])^1]) // the last bit is not part of the signature
	read := func(token string) Verdict {
		return a.now(t, a.request(Read, "a", "", "Authorization: Bearer "+token))
	}
	expect(t, "the other spelling", read(same), "allowed")
	if err := a.Revoke(Revocation{Token: SignedID(token), Until: time.Now().Add(time.Hour)}); err != nil {
		t.Fatal(err)
	}
	expect(t, "the token", read(token), "forbidden, token_revoked")
	expect(t, "the other spelling, revoked", read(same), "forbidden, token_revoked")
}

// However many topics a request names, each of its tokens is checked once, and only some of its cookies are looked at.
func TestTokensAreCheckedOnce(t *testing.T) {
	a := mustNew(t, Config{Secret: testSecret, Cookie: "login"})
	var cookies []string
	for i := range 100 {
		cookies = append(cookies, fmt.Sprint("login=", i))
	}
	r := a.request(Read, "a", "", "Cookie: "+strings.Join(cookies, "; "), "Authorization: Bearer x")
	expect(t, "nonsense", a.now(t, r), "not logged in, token_malformed")
	if n := len(r.known.all); n != 1+mostCookies {
		t.Errorf("%d tokens were checked", n)
	}
	for token := range r.known.all {
		r.known.all[token] = &tokenExpired
	}
	r.Topic = "b"
	expect(t, "another topic", a.now(t, r), "not logged in, token_expired")
}

// Relays that tell one another what they know have the same in the end, whatever the order.
func TestRevocationsAreLearned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var relays [3]*Authorizer
		for i := range relays {
			relays[i] = mustNew(t, Config{Secret: testSecret})
			if err := relays[i].Revoke(Revocation{Subject: fmt.Sprint(i), Until: time.Now().Add(time.Hour)}); err != nil {
				t.Fatal(err)
			}
		}
		learned, lacks := relays[0].Learn(relays[1].Revocations())
		if !learned || !lacks {
			t.Errorf("two that know one each: learned %v, lacks %v", learned, lacks)
		}
		relays[2].Learn(relays[0].Revocations())
		if learned, lacks = relays[1].Learn(relays[2].Revocations()); !learned || lacks {
			t.Errorf("from one that knows all: learned %v, lacks %v", learned, lacks)
		}
		if learned, lacks = relays[1].Learn(relays[2].Revocations()); learned || lacks {
			t.Errorf("the same again: learned %v, lacks %v", learned, lacks)
		}
		if n := relays[1].revoked.len(); n != 3 {
			t.Errorf("%d are known", n)
		}
		time.Sleep(time.Hour)
		if learned, lacks = relays[1].Learn(nil); learned || lacks {
			t.Errorf("what is over: learned %v, lacks %v", learned, lacks)
		}
	})
}

func TestRevocationsAreBounded(t *testing.T) {
	a := mustNew(t, Config{})
	for i := range mostRevocations + 1 {
		err := a.Revoke(Revocation{Subject: fmt.Sprint(i), Until: time.Now().Add(time.Hour)})
		if (err != nil) != (i == mostRevocations) {
			t.Fatalf("revocation %d: %v", i, err)
		}
	}
}
