package access

import (
	"slices"

	"github.com/golang-jwt/jwt/v5"
)

// secrets are the signers for HS256, in the configured order. They never change; a reload makes new
// ones, which share the signers of the secrets that stay.
type secrets []*signer

// secretTexts returns Secret and OtherSecrets, without empty ones: anybody can sign with those.
func (c *Config) secretTexts() []string {
	if c.Secret == "" {
		return nil
	}
	all := append([]string{c.Secret}, c.OtherSecrets...)
	return slices.DeleteFunc(all, func(text string) bool { return text == "" })
}

// next returns the signers of texts. It reuses those of s, so that their grants stay valid.
func (s secrets) next(texts []string) (next secrets) {
	for _, text := range texts {
		i := slices.IndexFunc(s, func(known *signer) bool { return string(known.key.([]byte)) == text })
		if i >= 0 {
			next = append(next, s[i])
		} else {
			next = append(next, &signer{key: []byte(text)})
		}
	}
	return next
}

// find returns the signer that can have signed a token. The parser then checks the signature, so the
// last one need not be tried. s is not empty.
func (s secrets) find(token *jwt.Token) *signer {
	last := len(s) - 1
	for _, candidate := range s[:last] {
		if isSignedWith(token, candidate.key) {
			return candidate
		}
	}
	return s[last]
}
