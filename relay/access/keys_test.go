package access

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"
)

// keyServer is a puppet that serves a JWKS.
type keyServer struct {
	mu      sync.Mutex
	keys    map[string]crypto.PublicKey // by kid
	down    bool
	fetches int
}

func (s *keyServer) answer(*http.Request) (int, http.Header, string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fetches++
	if s.down {
		return http.StatusBadGateway, nil, ""
	}
	var set jwkset.JWKSMarshal
	for kid, key := range s.keys {
		jwk, err := jwkset.NewJWKFromKey(key, jwkset.JWKOptions{Metadata: jwkset.JWKMetadataOptions{KID: kid, USE: jwkset.UseSig}})
		if err != nil {
			panic(err)
		}
		set.Keys = append(set.Keys, jwk.Marshal())
	}
	text, err := json.Marshal(set)
	if err != nil {
		panic(err)
	}
	return http.StatusOK, nil, string(text)
}

func (s *keyServer) set(keys map[string]crypto.PublicKey, down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys, s.down = keys, down
}

func (s *keyServer) fetched() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fetches
}

func ecKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// run runs a until the test is over, which must be in a bubble.
func (a *Authorizer) run(t *testing.T) {
	ctx, stop := context.WithCancel(context.Background())
	var over sync.WaitGroup
	over.Go(func() { _ = a.Run(ctx) })
	t.Cleanup(func() {
		stop()
		over.Wait()
	})
}

func TestKeyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := ecKey(t), ecKey(t)
		server := &keyServer{keys: map[string]crypto.PublicKey{"1": first.Public()}}
		a := mustNew(t, Config{Keys: "https://login.example/keys", Transport: puppet(server.answer)})
		var answers later
		ask := func(key any, header ...string) string {
			a.later(a.request(Read, "a", "", "Authorization: Bearer "+sign(t, jwt.SigningMethodES256, key, mayRead("a"), header...)), &answers)
			synctest.Wait()
			got := answers.take()
			if len(got) != 1 {
				t.Fatalf("%d answers", len(got))
			}
			return got[0].String()
		}
		check := func(what, got, want string) {
			t.Helper()
			if got != want {
				t.Errorf("%s: %s, want %s", what, got, want)
			}
		}
		check("the first waits for the keys", ask(first, "kid", "1"), "allowed")
		check("one that names no key", ask(first), "allowed")
		check("one that names another's key", ask(second, "kid", "1"), "not logged in, token_signature")
		check("one with a new key, at once", ask(second, "kid", "2"), "not logged in, token_unknown_key")

		server.set(map[string]crypto.PublicKey{"1": first.Public(), "2": second.Public()}, false)
		time.Sleep(fetchAgain)
		check("one with a new key, later", ask(second, "kid", "2"), "allowed")
		if n := server.fetched(); n != 2 {
			t.Errorf("keys were fetched %d times", n)
		}

		// Made-up keys cause one fetch in ten seconds.
		made := ecKey(t)
		began := time.Now()
		for i := range 10_000 {
			time.Sleep(5 * time.Millisecond)
			if got := ask(made, "kid", strconv.Itoa(1000+i)); got != "not logged in, token_unknown_key" {
				t.Fatal(got)
			}
		}
		if n, most := server.fetched()-2, int(time.Since(began)/fetchAgain)+1; n > most {
			t.Errorf("10,000 tokens with keys that are made up caused %d fetches in %v", n, time.Since(began))
		}
	})
}

// Tokens stay valid while the key server is down, but not for ever, and until their key is withdrawn.
func TestKeysEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := ecKey(t), ecKey(t)
		both := map[string]crypto.PublicKey{"1": first.Public(), "2": second.Public()}
		server := &keyServer{keys: both}
		a := mustNew(t, Config{Keys: "https://login.example/keys", Transport: puppet(server.answer)})
		a.run(t)
		synctest.Wait()
		token := func(key any, kid string) Request {
			claims := mayRead("a")
			claims["exp"] = time.Now().Add(1000 * time.Hour).Unix()
			return a.request(Read, "a", "", "Authorization: Bearer "+sign(t, jwt.SigningMethodES256, key, claims, "kid", kid))
		}
		one, two := token(first, "1"), token(second, "2")
		held := a.now(t, one).Grant.Hold()
		expect(t, "the second key", a.now(t, two), "allowed")

		server.set(map[string]crypto.PublicKey{"2": second.Public()}, false)
		time.Sleep(refetchEvery)
		synctest.Wait()
		expect(t, "a key that was taken back", a.now(t, one), "not logged in, token_unknown_key")
		expect(t, "the other", a.now(t, two), "allowed")
		if ends, _ := held.Ends(time.Now()); ends.After(time.Now()) {
			t.Errorf("a stream whose key was taken back ends in %v", time.Until(ends))
		}
		held.Release()

		server.set(nil, true)
		time.Sleep(keepKeys - refetchEvery)
		expect(t, "while the key server is down", a.now(t, two), "allowed")
		time.Sleep(2 * refetchEvery)
		synctest.Wait()
		expect(t, "when it was for too long", a.now(t, two), "later, no_keys")
		server.set(both, false)
		time.Sleep(refetchEvery)
		synctest.Wait()
		expect(t, "when it is back", a.now(t, two), "allowed")
	})
}

func TestKeyFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "keys.pem")
		write := func(keys ...crypto.PublicKey) {
			var text []byte
			for _, key := range keys {
				der, err := x509.MarshalPKIXPublicKey(key)
				if err != nil {
					t.Fatal(err)
				}
				if len(keys) > 1 {
					text = append(text, "\uFEFF"...) // as in concatenated files from Windows
				}
				text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})...)
			}
			if err := os.WriteFile(path, text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		first := ecKey(t)
		public, second, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		write(first.Public())
		a := mustNew(t, Config{Keys: path})
		a.run(t)
		one, two := sign(t, jwt.SigningMethodES256, first, mayRead("a")), sign(t, jwt.SigningMethodEdDSA, second, mayRead("a"))
		read := func(token string) Verdict { return a.now(t, a.request(Read, "a", "", "Authorization: Bearer "+token)) }
		expect(t, "the first key", read(one), "allowed")
		expect(t, "the second, too early", read(two), "not logged in, token_signature")
		write(first.Public(), public)
		time.Sleep(lookEvery + 1)
		synctest.Wait()
		expect(t, "the first, beside another", read(one), "allowed")
		expect(t, "the second", read(two), "allowed")
		if err := os.WriteFile(path, []byte("nonsense"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lookEvery + 1)
		synctest.Wait()
		expect(t, "the second, when the file is broken", read(two), "allowed")
		write(public)
		time.Sleep(lookEvery + 1)
		synctest.Wait()
		expect(t, "the first, without its key", read(one), "not logged in, token_signature")
		expect(t, "the second alone", read(two), "allowed")
	})
}

func TestMistakes(t *testing.T) {
	private, err := x509.MarshalECPrivateKey(ecKey(t))
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "private.pem")
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		config Config
		want   string
	}{
		{Config{Public: []string{"a", "b*"}}, `access.public[1]: "b*" is not a pattern`},
		{Config{Keys: "/none"}, "access.keys: /none: no such file"},
		{Config{Keys: "u:HIDDEN@host/jwks?k=HIDDEN"}, "access.keys: no such file or directory (without https://"},
		{Config{Keys: path}, "access.keys: " + path + ": contains a private key"},
		{Config{Ask: "app"}, `access.ask: "app" is not a URL`},
		{Config{Publishers: []Publisher{{File: "/none"}}}, "publish.tokens[0].file: /none: no such file"},
		{Config{Publishers: []Publisher{{Token: "x", Topics: []string{"/"}}}}, `publish.tokens[0].topics: "/" is not a pattern`},
	} {
		if _, err := New(c.config, Host{}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %s", c.config, err, c.want)
		}
	}
}

func TestUnknownKeyAfterAFailedFetch(t *testing.T) {
	const retry = "later, token_unknown_key"
	for status, want := range map[int]string{0: retry, 401: retry, 200: "allowed", 403: "forbidden, application_forbids"} {
		synctest.Test(t, func(t *testing.T) {
			old, next := ecKey(t), ecKey(t)
			server := &keyServer{keys: map[string]crypto.PublicKey{"old": old.Public()}}
			c := Config{Keys: "https://login.example/keys", Cookie: "jwt"}
			c.Transport = puppet(func(r *http.Request) (int, http.Header, string) {
				if r.URL.Host == "app.example" {
					return status, nil, ""
				}
				return server.answer(r)
			})
			if status != 0 {
				c.Ask = "https://app.example/"
			}
			a := mustNew(t, c)
			bearer := func(key any, kid string) string {
				return "Authorization: Bearer " + sign(t, jwt.SigningMethodES256, key, mayRead("a"), "kid", kid)
			}
			expect(t, "the old key", a.wait(t, a.request(Read, "a", "", bearer(old, "old"))), "allowed")

			server.set(nil, true)
			time.Sleep(fetchAgain)
			token := bearer(next, "next")
			expect(t, "the new key", a.wait(t, a.request(Read, "a", "", token)), want)
			expect(t, "again", a.now(t, a.request(Read, "a", "", token)), want)
			expect(t, "beside a cookie", a.wait(t, a.request(Read, "a", "", token, "Cookie: jwt=x")), want)
			expect(t, "publishing", a.now(t, a.request(Publish, "a", "", token)), retry)

			server.set(map[string]crypto.PublicKey{"next": next.Public()}, false)
			time.Sleep(fetchAgain)
			expect(t, "the retry", a.wait(t, a.request(Read, "a", "", token)), "allowed")
			expect(t, "a made-up key", a.now(t, a.request(Publish, "a", "", bearer(next, "x"))), "not logged in, token_unknown_key")
		})
	}
}
