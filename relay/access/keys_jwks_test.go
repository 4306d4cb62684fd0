package access

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

func TestOddKeySets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		public, private, _ := ed25519.GenerateKey(nil)
		other, _, _ := ed25519.GenerateKey(nil)
		certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
		if err != nil {
			t.Fatal(err)
		}
		encode := base64.StdEncoding.EncodeToString
		jwk := func(key []byte, more string) string {
			return fmt.Sprintf(`{"kid":"k","kty":"OKP","crv":"Ed25519","x":%q%s}`, encode(key), more)
		}
		set := func(keys string) string { return `{"keys":[` + keys + `]}` }
		var served atomic.Value
		served.Store(set(""))
		a := mustNew(t, Config{Keys: "https://login.example/keys", Transport: puppet(func(*http.Request) (int, http.Header, string) {
			return http.StatusOK, nil, served.Load().(string)
		})})
		a.run(t)
		const unknown = "not logged in, token_unknown_key"
		for _, step := range []struct{ name, body, want string }{
			{"odd metadata", set(jwk(public, `,"x5t":"0A1B","x5c":["?"],"key_ops":"verify"`)), "allowed"},
			{"an error page", `{"error":"busy"}`, "allowed"},
			{"all withdrawn", set(""), unknown},
			{"odd neighbours", set(`7,null,{"kty":"AKP"},{"kty":"RSA","n":[]},{"kty":"oct","k":"AA"},` + jwk(public, "")), "allowed"},
			{"for encryption", set(jwk(public, `,"use":"enc"`)), unknown},
			{"a shared kid", set(jwk(other, "") + "," + jwk(public, "")), "allowed"},
			{"another algorithm", set(jwk(public, `,"alg":"RS256"`)), "not logged in, token_signature"},
			{"null", `{"keys":null}`, unknown},
			{"only a certificate", set(`{"kid":"k","x5c":["` + encode(certificate) + `"]}`), "allowed"},
		} {
			served.Store(step.body)
			time.Sleep(refetchEvery)
			synctest.Wait()
			token := sign(t, jwt.SigningMethodEdDSA, private, mayRead("a"), "kid", "k")
			expect(t, step.name, a.now(t, a.request(Read, "a", "", "Authorization: Bearer "+token)), step.want)
		}
	})
}

func FuzzKeySet(f *testing.F) {
	f.Add([]byte(`{"keys":[{"kid":1,"kty":"RSA","n":"AQAB","e":"AQAB"},{"kty":"oct","k":"AA"},{"x5c":["AA"]}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if set, err := parseKeySet(text); err == nil {
			for _, key := range set.publicKeys() {
				if signerOf([]*signer{{key: key}}, key) == nil {
					t.Errorf("%T is not a public key", key)
				}
			}
		}
	})
}
