package rig

import (
	"time"

	"github.com/golang-jwt/jwt/v5"

	"freshet/relay/access"
)

const secret = "the secret with which a rig signs its tokens"

// A Token is the content of a JWT that every Relay accepts.
type Token struct {
	ID      string
	Subject string
	Expires time.Time
	Topics  []string // that it may read
	Keys    []string // of those topics, as a grant; nil = the whole topics
}

// Sign returns the JWT, issued now.
func (t Token) Sign() string {
	rights := map[string]any{"read": t.Topics}
	if t.Keys != nil {
		rights = map[string]any{"grants": []any{map[string]any{"topics": t.Topics, "keys": t.Keys}}}
	}
	claims := jwt.MapClaims{"jti": t.ID, "sub": t.Subject, "iat": time.Now().Unix(), "exp": t.Expires.Unix(), "freshet": rights}
	signed, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret))
	if err != nil {
		panic(err) // cannot happen: the claims are strings and numbers
	}
	return signed
}

// RevokeToken revokes the Token with this ID.
func (r *Relay) RevokeToken(id string) error {
	return r.Revoke(access.Revocation{Token: id, Until: time.Now().Add(24 * time.Hour)})
}

// RevokeSubject revokes the tokens of a user that were issued so far.
func (r *Relay) RevokeSubject(subject string) error {
	return r.Revoke(access.Revocation{Subject: subject, Until: time.Now().Add(24 * time.Hour)})
}
