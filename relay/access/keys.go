package access

import (
	"crypto"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

var (
	errUnknownKey = errors.New("access: unknown key")
	errNoKeys     = errors.New("access: no keys")
)

// A signer is a key that verifies tokens.
type signer struct {
	key  any          // a secret or a public key; static
	gone atomic.Int64 // when it was removed, in Unix nanoseconds; 0 = it is valid
}

// keys are the signers with public keys.
type keys struct {
	// static after construction
	url        string // of a JWKS; "" = none
	client     http.Client
	withdraw   func(*signer)
	background *background
	metrics    *metrics
	log        *slog.Logger

	fetches atomic.Uint64 // that have ended; it grows before fetching is cleared

	// mu guards what follows
	mu       sync.Mutex
	signers  []*signer   // with public keys
	choose   jwt.Keyfunc // returns the keys that can have signed a token
	fetched  time.Time   // when the last successful fetch ended
	began    time.Time   // when the last fetch began
	fetching bool
	failed   bool     // the last fetch has failed
	skipped  string   // keySet.skipped as last logged
	waiting  []func() // called after the current fetch
}

func (rs *rules) newKeys() *keys {
	c := &rs.config
	k := &keys{withdraw: rs.withdraw, background: rs.background, metrics: rs.metrics, log: rs.log}
	if isURL(c.Keys) {
		k.url = c.Keys
		k.client = http.Client{Transport: c.Transport, Timeout: fetchTimeout, CheckRedirect: noRedirects}
	}
	return k
}

// isURL reports whether access.keys is the URL of a JWKS, not the name of a PEM file.
func isURL(keys string) bool {
	return strings.HasPrefix(keys, "https://") || strings.HasPrefix(keys, "http://")
}

// find returns the signer that can have signed a token. The parser then checks the signature.
func (k *keys) find(token *jwt.Token) (*signer, error) {
	k.mu.Lock()
	signers, choose := k.signers, k.choose
	k.mu.Unlock()
	if choose == nil {
		return nil, errNoKeys
	}
	key, err := choose(token)
	if err != nil {
		return nil, err
	}
	if several, ok := key.(jwt.VerificationKeySet); ok { // the token names no single key
		for _, key = range several.Keys {
			if isSignedWith(token, key) {
				break
			}
		}
	}
	if s := signerOf(signers, key); s != nil {
		return s, nil
	}
	return nil, errors.New("access: no public key")
}

func isSignedWith(token *jwt.Token, key any) bool {
	text := token.Raw[:strings.LastIndexByte(token.Raw, '.')]
	return token.Method.Verify(text, token.Signature, key) == nil
}

func signerOf(signers []*signer, key any) *signer {
	for _, s := range signers {
		if public, ok := s.key.(interface{ Equal(crypto.PublicKey) bool }); ok && public.Equal(key) {
			return s
		}
	}
	return nil
}

// replace replaces the public keys. A token is no longer valid if its key is not among the new ones.
func (k *keys) replace(keys []any, choose jwt.Keyfunc) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.signers
	k.signers, k.choose = nil, choose
	for _, key := range keys {
		s := signerOf(before, key)
		if s == nil {
			s = &signer{key: key}
		}
		k.signers = append(k.signers, s)
	}
	for _, s := range before {
		if !slices.Contains(k.signers, s) {
			k.withdraw(s)
		}
	}
}
