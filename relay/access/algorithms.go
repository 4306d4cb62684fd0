package access

import "github.com/golang-jwt/jwt/v5"

var publicMethods = []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA", "Ed25519"}

// methods returns the algorithms that tokens may be signed with.
func (c *Config) methods() (names []string) {
	if c.Secret != "" {
		names = append(names, jwt.SigningMethodHS256.Alg())
	}
	if c.Keys != "" {
		names = append(names, publicMethods...)
	}
	return names
}

// ed25519Method is EdDSA under the name that RFC 9864 gives it for the curve Ed25519.
type ed25519Method struct{ jwt.SigningMethod }

func (ed25519Method) Alg() string { return "Ed25519" }

func init() {
	method := ed25519Method{jwt.SigningMethodEdDSA}
	jwt.RegisterSigningMethod(method.Alg(), func() jwt.SigningMethod { return method })
}

// sameAlgorithm reports whether two values of "alg" name one algorithm. Ed25519 is the only curve of
// EdDSA that is supported.
func sameAlgorithm(a, b string) bool {
	isEdDSA := func(name string) bool { return name == "EdDSA" || name == "Ed25519" }
	return a == b || isEdDSA(a) && isEdDSA(b)
}
