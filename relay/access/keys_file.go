package access

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/golang-jwt/jwt/v5"
)

// readPEM replaces the public keys by those of a file.
func (k *keys) readPEM(text []byte) error {
	text = bytes.ReplaceAll(text, []byte("\uFEFF"), nil) // concatenated files have several BOMs
	var keys []any
	var set jwt.VerificationKeySet
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			break
		}
		key, err := publicKey(block)
		if err != nil {
			return err
		}
		keys = append(keys, key)
		set.Keys = append(set.Keys, key)
	}
	if len(keys) == 0 {
		return errors.New("contains no public key in PEM")
	}
	k.replace(keys, func(*jwt.Token) (any, error) { return set, nil })
	return nil
}

func publicKey(block *pem.Block) (key any, err error) {
	switch {
	case block.Type == "PUBLIC KEY":
		key, err = x509.ParsePKIXPublicKey(block.Bytes)
	case block.Type == "RSA PUBLIC KEY":
		key, err = x509.ParsePKCS1PublicKey(block.Bytes)
	case block.Type == "CERTIFICATE":
		var c *x509.Certificate
		if c, err = x509.ParseCertificate(block.Bytes); err == nil {
			key = c.PublicKey
		}
	case strings.HasSuffix(block.Type, "PRIVATE KEY"):
		return nil, errors.New("contains a private key; the relay needs only the public one, which openssl pkey -pubout prints")
	default:
		return nil, fmt.Errorf("contains a %s, which is not a public key", block.Type)
	}
	if err != nil {
		return nil, err
	}
	switch key.(type) {
	case *rsa.PublicKey, *ecdsa.PublicKey, ed25519.PublicKey:
		return key, nil
	}
	return nil, fmt.Errorf("contains a %T; allowed are RSA, ECDSA and Ed25519 keys", key)
}
