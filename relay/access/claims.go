package access

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/golang-jwt/jwt/v5"

	"freshet/origin/sse"
)

// subjectPlaceholder stands for a token's subject in Config.Read.
const subjectPlaceholder = "{sub}"

// A payload is a token's claims in the forms in which identity providers issue them.
type payload struct {
	jwt.RegisteredClaims
	members map[string]json.RawMessage // all claims
}

// UnmarshalJSON matches the names of claims exactly (RFC 7519, section 7.3). Struct tags would ignore
// case, so that a private claim "Sub" could replace "sub".
func (p *payload) UnmarshalJSON(text []byte) error {
	if err := json.Unmarshal(text, &p.members); err != nil {
		return err
	}
	read := func(name string, target any) error {
		if value, ok := p.members[name]; ok {
			return json.Unmarshal(value, target)
		}
		return nil
	}
	return errors.Join(
		read("iss", &p.Issuer),
		read("sub", (*identifier)(&p.Subject)),
		read("aud", &p.Audience),
		read("exp", &p.ExpiresAt),
		read("nbf", &p.NotBefore),
		read("iat", &p.IssuedAt),
		read("jti", (*identifier)(&p.ID)),
	)
}

// An identifier is a JSON string or number. A number keeps its digits: as a float64, two large user
// ids could become one.
type identifier string

func (id *identifier) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, (*string)(id))
	}
	return json.Unmarshal(text, (*json.Number)(id))
}

// Inspect returns the claims of a JWT, with the rights that it would have under c. It does not
// verify the token.
func (c Config) Inspect(token string) (Claims, error) {
	var p payload
	if _, _, err := jwt.NewParser().ParseUnverified(token, &p); err != nil {
		return Claims{}, err
	}
	return c.claims(&p)
}

func (c Config) claimName() string { return cmp.Or(c.Claim, "freshet") }

// claims combines the rights in a token's claim with those of every valid token.
func (c Config) claims(p *payload) (Claims, error) {
	claims := Claims{RegisteredClaims: p.RegisteredClaims}
	value := findClaim(p.members, c.claimName())
	var text string
	if json.Unmarshal(value, &text) == nil { // some providers' custom claims can only be strings
		value = json.RawMessage(text)
	}
	if len(value) > 0 && json.Unmarshal(value, &claims.Freshet) != nil {
		return claims, fmt.Errorf(`the token's claim %s is not of the form {"read": ["scores/*"], "publish": []}`, c.claimName())
	}
	for _, pattern := range c.Read {
		if pattern, ok := fillSubject(pattern, claims.Subject); ok {
			claims.Freshet.Read = append(claims.Freshet.Read, pattern)
		}
	}
	return claims, nil
}

// findClaim returns the member of a JSON object with that name, which may be a URL with dots, or
// else the one at that dotted path; nil = none.
func findClaim(members map[string]json.RawMessage, name string) json.RawMessage {
	first, rest, nested := strings.Cut(name, ".")
	if !nested || members[name] != nil {
		return members[name]
	}
	var inner map[string]json.RawMessage
	if json.Unmarshal(members[first], &inner) != nil {
		return nil
	}
	return findClaim(inner, rest)
}

// fillSubject puts a subject into a pattern of Config.Read. A subject that is not exactly one segment
// of a topic gets nothing from it: with "/" or "*" it could name other users' topics.
func fillSubject(pattern, subject string) (filled string, ok bool) {
	if !strings.Contains(pattern, subjectPlaceholder) {
		return pattern, true
	}
	filled = strings.ReplaceAll(pattern, subjectPlaceholder, subject)
	return filled, sse.ValidTopic(subject) && !strings.Contains(subject, "/") && !strings.HasPrefix(filled, sse.ReservedTopics)
}
