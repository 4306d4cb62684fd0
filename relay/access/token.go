package access

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// mostToken is the largest token in bytes. Tokens that list a user's groups reach tens of KiB.
const mostToken = 64 << 10

// clockSkew is how far an issuer's clock can be from the relay's.
const clockSkew = 5 * time.Second

// A login is the content of a token that a known key has signed.
type login struct {
	signer    *signer
	token     digest
	subject   digest // zero = none
	publisher string // see Verdict.Publisher
	issued    int64  // Unix seconds; 0 = unknown
	expires   time.Time

	name string // the subject

	read, publish patterns
	grants        []KeyGrant
	mistake       error // in another of its grants
}

// Claims are the claims of a token: the registered ones, and freshet's own.
type Claims struct {
	jwt.RegisteredClaims
	Freshet Rights `json:"freshet"`
}

// Rights are what a token allows, as patterns of topics. A single pattern can be a string instead of a list.
type Rights struct {
	Read    jwt.ClaimStrings `json:"read,omitempty"`
	Publish jwt.ClaimStrings `json:"publish,omitempty"`
	Grants  json.RawMessage  `json:"grants,omitempty"` // see KeyGrants
}

// SignedID returns an id for a signed token without the claim jti. The signature does not count, because it can be written in several ways.
func SignedID(token string) string { return TokenID(token[:max(0, strings.LastIndexByte(token, '.'))]) }

// TokenID returns an id for a token that is not signed.
func TokenID(token string) string {
	sum := sha256.Sum256([]byte(token))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// tokens checks and reads signed tokens.
type tokens struct {
	// static after construction
	config  Config
	methods []string // the algorithms that are taken
	secrets secrets
	keys    *keys
	parser  *jwt.Parser
}

func (rs *rules) newTokens() *tokens {
	c := &rs.config
	methods := c.methods()
	options := []jwt.ParserOption{jwt.WithValidMethods(methods), jwt.WithExpirationRequired(), jwt.WithLeeway(clockSkew)}
	if c.Issuer != "" {
		options = append(options, jwt.WithIssuer(c.Issuer))
	}
	if c.Audience != "" {
		options = append(options, jwt.WithAudience(c.Audience))
	}
	return &tokens{config: *c, methods: methods, secrets: rs.secrets, keys: rs.keys, parser: jwt.NewParser(options...)}
}

// read returns the content of a token, or why it is invalid. If no known key has signed the token, it may be meant for
// the application.
func (t *tokens) read(text string) (*login, *Verdict) {
	if len(text) > mostToken {
		return nil, undecided(tooLong, "the token is %d bytes long, the limit is %d", len(text), mostToken)
	}
	var p payload
	var by *signer
	token, err := t.parser.ParseWithClaims(text, &p, func(token *jwt.Token) (any, error) {
		if _, is := token.Header[jwt.HeaderCritical]; is {
			return nil, errCritical // RFC 7515, section 4.1.11
		}
		var err error
		if by, err = t.findSigner(token); err != nil {
			return nil, err
		}
		return by.key, nil
	})
	if err != nil {
		refused := *t.refuse(token, &p, err)
		if errors.Is(err, jwt.ErrTokenInvalidClaims) { // claims are validated only after the signature
			refused.Subject = p.Subject
		}
		return nil, &refused
	}
	c, err := t.config.claims(&p)
	if err != nil {
		refused := undecided(malformed, "%v", err)
		refused.Subject = p.Subject
		return nil, refused
	}
	id := cmp.Or(c.ID, SignedID(text))
	l := &login{
		signer: by, token: digestOf("jti", id), publisher: TokenID("jti " + id), expires: c.ExpiresAt.Time, // no token contains a space, so "jti " and "sub " cannot be mixed up
		read: patterns(c.Freshet.Read), publish: patterns(c.Freshet.Publish), name: c.Subject,
	}
	l.grants, l.mistake = c.Freshet.KeyGrants()
	if c.Subject != "" {
		l.subject, l.publisher = digestOf("sub", c.Subject), TokenID("sub "+c.Subject)
	}
	if c.IssuedAt != nil {
		l.issued = issuedAt(c.IssuedAt.Unix(), time.Now())
	}
	return l, nil
}

// issuedAt returns the claim iat in Unix seconds; 0 = unknown. A time in the future would put the token
// after every revocation of its subject.
func issuedAt(iat int64, now time.Time) int64 {
	const leastMilliseconds = 1e11 // 1973; in seconds, the year 5138
	if iat >= leastMilliseconds {
		iat /= 1000
	}
	if iat > now.Add(clockSkew).Unix() {
		return 0
	}
	return iat
}

// findSigner returns the signer that can have signed a token. Each algorithm accepts only one kind of
// key. Otherwise an attacker could use a public key as the secret, and sign tokens with it.
func (t *tokens) findSigner(token *jwt.Token) (*signer, error) {
	if token.Method == jwt.SigningMethodHS256 {
		return t.secrets.find(token), nil
	}
	return t.keys.find(token)
}

func (t *tokens) refuse(token *jwt.Token, p *payload, err error) *Verdict {
	switch {
	case errors.Is(err, errNoKeys):
		return &Verdict{Answer: Later, Reason: noKeys, Detail: "the keys that tokens are checked with could not be fetched"}
	case errors.Is(err, errUnknownKey) && t.keys.hasFailed():
		return &Verdict{Answer: Later, Reason: unknownKey, Detail: "the token's key (kid) is not known here, and the keys could not be fetched", open: true}
	case errors.Is(err, errUnknownKey):
		return undecided(unknownKey, "the token's key (kid) is not known here")
	case errors.Is(err, errCritical):
		return undecided(algorithm, "the token needs an extension (crit) that is not known here")
	case errors.Is(err, jwt.ErrTokenMalformed):
		if token != nil && token.Header["alg"] != nil {
			return undecided(malformed, "the token is damaged, or one of its claims sub, jti, iss, aud, exp, nbf and iat has the wrong type")
		}
		return undecided(malformed, "the token is not a JWT")
	case token.Method == nil || !slices.Contains(t.methods, token.Method.Alg()):
		return undecided(algorithm, "the token is signed with an algorithm that is not taken here")
	case !errors.Is(err, jwt.ErrTokenInvalidClaims):
		return undecided(signature, "the token is not signed with a key that is known here")
	case errors.Is(err, jwt.ErrTokenExpired):
		return &tokenExpired
	case errors.Is(err, jwt.ErrTokenNotValidYet):
		return &Verdict{Reason: notYetValid, Detail: "the token is not valid yet"}
	case errors.Is(err, jwt.ErrTokenInvalidAudience):
		return &Verdict{Reason: wrongAudience, Detail: "the token is for another audience"}
	case errors.Is(err, jwt.ErrTokenInvalidIssuer):
		return &Verdict{Reason: wrongIssuer, Detail: "the token is from another issuer"}
	}
	return &Verdict{Reason: missingClaim, Detail: "the token lacks the claim " + t.describeMissing(p)}
}

// describeMissing names the first required claim that a token lacks, and what requires it.
func (t *tokens) describeMissing(p *payload) string {
	switch {
	case p.ExpiresAt == nil:
		return "exp, which is always required"
	case t.config.Issuer != "" && p.Issuer == "":
		return "iss, which access.issuer requires"
	}
	return "aud, which access.audience requires"
}

var errCritical = errors.New("access: critical extension")

// undecided returns the refusal of a token that may be meant for the application, which can still decide.
func undecided(why Reason, format string, args ...any) *Verdict {
	return &Verdict{Reason: why, Detail: fmt.Sprintf(format, args...), open: true}
}
