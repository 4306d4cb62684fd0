package node

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// ownNames are the names that each machine has for itself.
var ownNames = []string{"localhost", "127.0.0.1", "::1"}

// keptSelfSigned returns the self-signed certificate of an earlier start, so that people must make their browser trust
// it only once. If there is none with these names that is valid for another month, it makes one and keeps it for the
// next start.
func keptSelfSigned(names []string, now time.Time, log *slog.Logger) (*tls.Certificate, error) {
	dir, dirErr := os.UserConfigDir()
	path := filepath.Join(dir, "freshet", "self-signed.pem")
	if dirErr == nil {
		kept, err := tls.LoadX509KeyPair(path, path)
		if err == nil && validFor(kept.Leaf, names, now.AddDate(0, 1, 0)) {
			return &kept, nil
		}
		if err == nil { // other relays of this user may need other names
			names = slices.Concat(names, kept.Leaf.DNSNames)
			for _, ip := range kept.Leaf.IPAddresses {
				names = append(names, ip.String())
			}
		}
	}
	pair, err := SelfSigned(names, now)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(dirErr, keep(path, pair)); err != nil {
		log.Warn("self-signed certificate could not be saved; the next start makes another one", "error", err)
	} else {
		log.Info("self-signed certificate made", "file", path)
	}
	return pair, nil
}

// validFor reports whether the certificate has all names, and is valid until then.
func validFor(leaf *x509.Certificate, names []string, until time.Time) bool {
	return leaf.NotAfter.After(until) &&
		!slices.ContainsFunc(slices.Concat(ownNames, names), func(name string) bool { return leaf.VerifyHostname(name) != nil })
}

// keep writes certificate and key to a file that only this user can read.
func keep(path string, pair *tls.Certificate) error {
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	fresh, err := os.CreateTemp(filepath.Dir(path), "self-signed") // with permissions 0600
	if err != nil {
		return err
	}
	defer os.Remove(fresh.Name())
	_, err = fresh.Write(text)
	if err = cmp.Or(err, fresh.Close()); err != nil {
		return err
	}
	return os.Rename(fresh.Name(), path)
}

// SelfSigned makes a certificate for localhost and its addresses, and for names, which may be IP addresses.
func SelfSigned(names []string, now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{ // CreateCertificate draws the serial number
		Subject:     pkix.Name{CommonName: "freshet, self-signed"},
		NotBefore:   now.Add(-time.Hour), // clocks differ
		NotAfter:    now.AddDate(1, 0, 0),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},

		// The certificate cannot sign others, so clients can trust just this one.
		BasicConstraintsValid: true,
	}
	all := slices.Concat(ownNames, names)
	slices.Sort(all)
	for _, name := range slices.Compact(all) {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, nil
}
