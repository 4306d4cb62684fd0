package access

import (
	"bytes"
	"cmp"
	"crypto/ecdh"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"
)

// A keySet holds the signature keys of a JWKS.
type keySet struct {
	keys    []webKey
	skipped string // why the first unusable key is unusable; "" = there is none
}

// A webKey has only the members of a JWK that verification needs. The rest, such as thumbprints and
// certificate chains, is often nonstandard, and a key is no less valid for it.
type webKey struct {
	Kid                identifier
	Kty, Use, Alg, Crv string
	N, E, X, Y         string
	X5c                json.RawMessage

	public any
}

// parseKeySet reads a JWKS, and skips the keys that it cannot use (RFC 7517, section 5). An empty set
// is valid: all keys were withdrawn.
func parseKeySet(text []byte) (*keySet, error) {
	var document struct{ Keys json.RawMessage }
	var members []json.RawMessage
	if json.Unmarshal(bytes.TrimPrefix(text, []byte("\uFEFF")), &document) != nil || json.Unmarshal(document.Keys, &members) != nil {
		return nil, errors.New(`the response is not a JWKS, {"keys": [...]}: access.keys is the provider's jwks_uri`)
	}
	set := &keySet{}
	for i, member := range members {
		var key webKey
		err := json.Unmarshal(member, &key)
		if key.Use != "" && key.Use != "sig" {
			continue
		}
		if err == nil {
			key.public, err = key.decode()
		}
		if err != nil {
			set.skipped = cmp.Or(set.skipped, fmt.Sprintf("keys[%d], kid %.64q: %.200v", i, key.Kid, err))
			continue
		}
		set.keys = append(set.keys, key)
	}
	return set, nil
}

var toBase64URL = strings.NewReplacer("+", "-", "/", "_", "=", "").Replace

// decode returns the public key, from its certificate if it has no parameters.
func (k *webKey) decode() (any, error) {
	var chain []string
	if k.N == "" && k.X == "" && json.Unmarshal(k.X5c, &chain) == nil && len(chain) > 0 {
		der, err := base64.RawURLEncoding.DecodeString(toBase64URL(chain[0]))
		if err != nil {
			return nil, err
		}
		return publicKey(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	}
	jwk, err := jwkset.NewJWKFromMarshal(jwkset.JWKMarshal{
		KTY: jwkset.KTY(k.Kty), CRV: jwkset.CRV(k.Crv),
		N: toBase64URL(k.N), E: toBase64URL(k.E), X: toBase64URL(k.X), Y: toBase64URL(k.Y),
	}, jwkset.JWKMarshalOptions{}, jwkset.JWKValidateOptions{})
	if _, exchange := jwk.Key().(*ecdh.PublicKey); exchange {
		return nil, errors.New("not a signature key")
	}
	return jwk.Key(), err
}

func (s *keySet) publicKeys() (keys []any) {
	for _, key := range s.keys {
		keys = append(keys, key.public)
	}
	return keys
}

// choose is a jwt.Keyfunc. Several keys may share a kid (RFC 7517, section 4.5).
func (s *keySet) choose(token *jwt.Token) (any, error) {
	var candidates jwt.VerificationKeySet
	kid, known := token.Header["kid"], false
	name := fmt.Sprint(kid)
	for _, key := range s.keys {
		if kid != nil && name != string(key.Kid) {
			continue
		}
		known = true
		if key.Alg == "" || sameAlgorithm(key.Alg, token.Method.Alg()) {
			candidates.Keys = append(candidates.Keys, key.public)
		}
	}
	switch {
	case !known:
		return nil, errUnknownKey
	case len(candidates.Keys) == 1:
		return candidates.Keys[0], nil
	}
	return candidates, nil
}
