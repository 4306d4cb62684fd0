package main

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"freshet/relay/access"
)

var (
	tokenInHeader = regexp.MustCompile(`(?i)\bbearer\s+([^\s"']+)`)
	tokenInLink   = regexp.MustCompile(`(?:^|[?&;])access_token=([^&#\s"'>]+)`)
	wholeJWT      = regexp.MustCompile(`eyJ[\w-]+\.[\w-]+\.[\w-]+`)
	encryptedJWT  = regexp.MustCompile(`eyJ[\w-]+\.[\w-]*\.[\w-]{16,22}\.[\w-]+\.[\w-]+`) // the third part is the IV
	// A JWT, or the start of one.
	dottedText = regexp.MustCompile(`eyJ[\w-]+(\.[\w-]+)*`)
	jwtHeader  = regexp.MustCompile(`^\{.*"(alg|typ|kid)"`)

	unescapeJWT = strings.NewReplacer("%2E", ".", "%2e", ".", "%2D", "-", "%2d", "-", "%5F", "_", "%5f", "_")
)

// A paste is what the text of -token holds.
type paste struct {
	tokens []string // JWTs, publish tokens and ids; at least one
	// lookalikes are texts around those tokens that may be publish tokens themselves: one can contain a
	// JWT, or look like a link or a cookie.
	lookalikes []string
	isDamaged  bool // it has the start of a JWT that cannot be read
}

// parsePaste finds all tokens in a text, which may be one token alone.
func parsePaste(text string) paste {
	var p paste
	literals := findLiterals(text)
	p.tokens, p.isDamaged = findJWTs(text)
	hasJWT := len(p.tokens) > 0
	for _, literal := range literals {
		isSpoiledJWT := hasJWT && hasJWTHeader(literal)
		if !isSpoiledJWT {
			p.tokens = appendNew(p.tokens, literal)
		}
	}
	trimmed := strings.TrimSpace(text)
	if len(p.tokens) == 0 {
		p.tokens = []string{trimmed}
	}
	// A JWT is recognized by any part of its signature, but a publish token of that form needs all of it.
	unwrapped := wholeJWT.FindAllString(joinLines(text), -1)
	for _, other := range slices.Concat(literals, unwrapped, []string{trimmed, text}) {
		if !slices.Contains(p.tokens, other) {
			p.lookalikes = appendNew(p.lookalikes, other)
		}
	}
	return p
}

// findLiterals returns what the links and Bearer headers of a text give as their tokens.
func findLiterals(text string) (literals []string) {
	for _, match := range tokenInLink.FindAllStringSubmatch(text, -1) {
		token, _ := url.PathUnescape(match[1]) // "" after an error
		literals = append(literals, cmp.Or(token, match[1]))
	}
	for _, match := range tokenInHeader.FindAllStringSubmatch(text, -1) {
		literals = append(literals, match[1])
	}
	return literals
}

// findJWTs returns the JWTs of a text, also those that a link has escaped or line breaks have split. It
// reports whether the start of another is left.
func findJWTs(text string) (tokens []string, isDamaged bool) {
	take := func(candidate string) string {
		if !isJWT(candidate) {
			return candidate
		}
		tokens = appendNew(tokens, candidate)
		return ";"
	}
	rest := wholeJWT.ReplaceAllStringFunc(unescapeJWT.Replace(text), take)
	rest = dottedText.ReplaceAllStringFunc(joinLines(rest), take)
	if len(tokens) > 0 {
		rest = encryptedJWT.ReplaceAllString(rest, "") // another service's cookie, which no relay accepts
	}
	return tokens, hasJWTHeader(rest)
}

func joinLines(text string) string { return strings.Join(strings.Fields(text), "") }

func appendNew(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

func isJWT(text string) bool {
	c, err := access.Config{}.Inspect(text)
	return (err == nil || c.ExpiresAt != nil) && !strings.ContainsAny(text, "\r\n") // base64 skips line breaks
}

// hasJWTHeader reports whether a JWT begins somewhere in text.
func hasJWTHeader(text string) bool {
	for _, candidate := range dottedText.FindAllString(text, -1) {
		header, _, _ := strings.Cut(candidate, ".")
		decoded, _ := base64.RawURLEncoding.DecodeString(header)                        // as far as it goes
		isOtherJSON := json.Valid(decoded) && !bytes.Contains(decoded, []byte(`"alg"`)) // a whole header has it
		if jwtHeader.Match(decoded) && !isOtherJSON {
			return true
		}
	}
	return false
}

// tokenIDs returns the ids that relays may know the token by. The text may be an id itself.
func tokenIDs(text string) []string {
	c, err := access.Config{}.Inspect(text)
	switch {
	case err != nil && c.ExpiresAt == nil: // with exp, only its rights could not be read
		return []string{text, access.TokenID(text)}
	case c.ID != "":
		return []string{c.ID}
	}
	return []string{access.SignedID(text), access.TokenID(text)} // publish.tokens can have the form of a signed token
}
