// Package pemfile reads the certificates and keys that operators provide, and names the usual mistakes.
package pemfile

import (
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// toASCII drops byte order marks, of which concatenated files have several, and the zero bytes of
// UTF-16. Package pem silently skips a block that follows a mark.
var toASCII = strings.NewReplacer("\xef\xbb\xbf", "", "\xff\xfe", "", "\xfe\xff", "", "\x00", "")

// Read returns a file in the form that package pem reads, also if it has byte order marks or is in UTF-16.
func Read(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return []byte(toASCII.Replace(string(text))), nil
}

// LoadKeyPair is [tls.LoadX509KeyPair] for the files that [Read] accepts. Its error tells an encrypted key
// and a chain in the wrong order from a wrong key.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	chain, err := Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err == nil {
		return pair, nil
	}
	if slices.ContainsFunc(blocksOf(key), isEncrypted) {
		return pair, errors.New("the private key is encrypted: remove its passphrase with openssl pkey -in OLD -out NEW")
	}
	position := positionOf(key, chain)
	if position == 0 {
		return pair, err
	}
	// A mark can hide the misplaced certificates. Releases up to 0.9.0 accept such a file.
	if pair, err := tls.LoadX509KeyPair(certFile, keyFile); err == nil {
		return pair, nil
	}
	return pair, fmt.Errorf("the chain is in the wrong order, perhaps reversed: the key belongs to certificate %d, which must come first", position)
}

// positionOf returns which certificate of a chain the key belongs to, from 1; 0 = none.
func positionOf(key, chain []byte) int {
	certificates := slices.DeleteFunc(blocksOf(chain), func(b *pem.Block) bool { return b.Type != "CERTIFICATE" })
	return 1 + slices.IndexFunc(certificates, func(b *pem.Block) bool {
		_, err := tls.X509KeyPair(pem.EncodeToMemory(b), key)
		return err == nil
	})
}

// isEncrypted knows PKCS #8 (RFC 7468, section 11) and OpenSSL's traditional form (RFC 1421, section 4.6.1.1).
func isEncrypted(b *pem.Block) bool {
	return b.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(b.Headers["Proc-Type"], "ENCRYPTED")
}

func blocksOf(text []byte) (blocks []*pem.Block) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	return blocks
}
