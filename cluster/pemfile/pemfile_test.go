package pemfile

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const bom = "\uFEFF"

func encode(kind string, headers map[string]string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Headers: headers, Bytes: der}))
}

func newPair(t testing.TB) (certificate, key string) {
	public, private, _ := ed25519.GenerateKey(rand.Reader)
	certDER, certErr := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(certErr, keyErr); err != nil {
		t.Fatal(err)
	}
	return encode("CERTIFICATE", nil, certDER), encode("PRIVATE KEY", nil, keyDER)
}

func save(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file.pem")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLoadKeyPair(t *testing.T) {
	leaf, key := newPair(t)
	issuer, _ := newPair(t)
	widen := func(text string) string {
		return strings.Join(strings.Split(strings.ReplaceAll(text, "\n", "\r\n"), ""), "\x00")
	}
	for name, c := range map[string]struct {
		chain, key string
		length     int
		mistake    string
	}{
		"plain":                 {leaf + issuer, key, 2, ""},
		"marks":                 {bom + leaf + issuer, bom + key, 2, ""},
		"concatenated":          {leaf + bom + issuer, key, 2, ""},
		"UTF-16":                {"\xff\xfe" + widen(leaf+issuer) + "\x00", "\xfe\xff\x00" + widen(key), 2, ""},
		"reversed after a mark": {bom + issuer + leaf, key, 1, ""},
		"reversed":              {key + issuer + leaf, key, 0, "belongs to certificate 2"},
		"another key":           {issuer, key, 0, "does not match"},
		"encrypted":             {leaf, encode("ENCRYPTED PRIVATE KEY", nil, []byte("x")), 0, "is encrypted"},
		"encrypted, old form":   {leaf, encode("EC PRIVATE KEY", map[string]string{"Proc-Type": "4,ENCRYPTED"}, []byte("x")), 0, "is encrypted"},
	} {
		pair, err := LoadKeyPair(save(t, c.chain), save(t, c.key))
		if len(pair.Certificate) != c.length {
			t.Errorf("%s: got %d certificates and the error %v, want %d", name, len(pair.Certificate), err, c.length)
		}
		if c.mistake != "" && (err == nil || !strings.Contains(err.Error(), c.mistake)) {
			t.Errorf("%s: got the error %v, want %q", name, err, c.mistake)
		}
	}
}

func FuzzLoadKeyPair(f *testing.F) {
	leaf, key := newPair(f)
	f.Add(bom+leaf, key)
	f.Fuzz(func(t *testing.T, chain, key string) {
		if pair, err := LoadKeyPair(save(t, chain), save(t, key)); err == nil && pair.Leaf == nil {
			t.Error("neither a certificate nor an error")
		}
	})
}
