package cluster

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"

	"freshet/cluster/pemfile"
)

// linkIdentity is a relay's certificate, and the authorities whose certificates it accepts. Nil: links have no TLS, on loopback only.
type linkIdentity struct {
	certificate tls.Certificate
	authorities *x509.CertPool
	derived     bool // from the key: then both sides check that the certificate has the relay's name

	renew func() (*linkIdentity, error) // reads the operator's files again, since certificates are renewed; nil: it is derived
}

// current returns the identity for the next handshake.
func (id *linkIdentity) current() *linkIdentity {
	if id.renew != nil {
		if newer, err := id.renew(); err == nil { // else a file is just being replaced, or the old certificate is better than none
			return newer
		}
	}
	return id
}

// linkName is the only DNS name in derived certificates, since a relay may have any address. The relay's name is in the subject.
const linkName = "link.freshet.invalid"

// deriveIdentity derives an authority from each key and the cluster's label. So all relays that have both trust the same authorities.
// The first one signs a certificate for this process.
func deriveIdentity(name, cluster string, keys [][]byte) (*linkIdentity, error) {
	id := &linkIdentity{authorities: x509.NewCertPool(), derived: true}
	for i, key := range keys {
		authority, signer, err := deriveAuthority(cluster, key)
		if err != nil {
			return nil, fmt.Errorf("derive an authority from cluster.key: %w", err)
		}
		id.authorities.AddCert(authority)
		if i > 0 {
			continue // only accepted, while keys are rotated
		}
		if id.certificate, err = issue(name, authority, signer); err != nil {
			return nil, fmt.Errorf("issue a certificate for links: %w", err)
		}
	}
	return id, nil
}

// deriveAuthority returns the same certificate for the same label and key everywhere: Ed25519 signatures are deterministic
// (RFC 8032, section 5.1.6), and nothing else in it is random.
func deriveAuthority(cluster string, key []byte) (*x509.Certificate, ed25519.PrivateKey, error) {
	seed, err := hkdf.Key(sha256.New, key, []byte(cluster), "freshet cluster links authority 1", ed25519.SeedSize)
	if err != nil {
		return nil, nil, err
	}
	signer := ed25519.NewKeyFromSeed(seed)
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "freshet cluster"},
		NotBefore:             time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:              time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC), // like the key, it does not expire
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer)
	if err != nil {
		return nil, nil, err
	}
	c, err := x509.ParseCertificate(der)
	return c, signer, err
}

func issue(name string, authority *x509.Certificate, signer ed25519.PrivateKey) (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: name},
		DNSNames:     []string{linkName},
		NotBefore:    authority.NotBefore, // clocks may differ, and the key decides, not the date
		NotAfter:     authority.NotAfter,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, authority, public, signer)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, nil
}

// loadIdentity loads the operator's own certificate and authority. Every certificate of that authority counts as a relay's, so it must
// sign no others.
func loadIdentity(files TLSFiles) (*linkIdentity, error) {
	authorities, err := pemfile.Read(files.CA)
	if err != nil {
		return nil, fmt.Errorf("cluster.tls.ca: %w", err)
	}
	c, err := pemfile.LoadKeyPair(files.Cert, files.Key)
	if err != nil {
		return nil, fmt.Errorf("cluster.tls.cert and .key: %w", err)
	}
	if !allowsClientAuth(c.Leaf) {
		return nil, fmt.Errorf("cluster.tls.cert: %s lacks the extended key usage clientAuth, which relays need to dial one another: "+
			"use a private CA that issues serverAuth and clientAuth, or remove cluster.tls to derive certificates from cluster.key", files.Cert)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(authorities) {
		return nil, errors.New("cluster.tls.ca: the file has no certificate")
	}
	return &linkIdentity{certificate: c, authorities: pool, renew: func() (*linkIdentity, error) { return loadIdentity(files) }}, nil
}

// allowsClientAuth applies the rule of crypto/x509: a certificate without extended key usages allows all.
func allowsClientAuth(c *x509.Certificate) bool {
	isUnrestricted := len(c.ExtKeyUsage) == 0 && len(c.UnknownExtKeyUsage) == 0
	return isUnrestricted || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// server returns the settings of the side that accepts links. Both sides are relays, so TLS 1.3 is enough.
func (id *linkIdentity) server() *tls.Config {
	c := id.current().serverNow()
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return id.current().serverNow(), nil }
	return c
}

func (id *linkIdentity) serverNow() *tls.Config {
	return &tls.Config{
		MinVersion:       tls.VersionTLS13,
		Certificates:     []tls.Certificate{id.certificate},
		ClientAuth:       tls.RequireAndVerifyClientCert,
		ClientCAs:        id.authorities,
		NextProtos:       linkALPN,
		VerifyConnection: id.verify(""),
	}
}

func (id *linkIdentity) client(peer string) *tls.Config {
	id = id.current()
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{id.certificate},
		ServerName:   linkName,
		// VerifyConnection verifies the chain. An operator's certificate may have any names.
		InsecureSkipVerify: true,
		NextProtos:         []string{"h2"},
		VerifyConnection:   id.verify(peer),
	}
}

// verify returns a check of the peer's certificate chain. A derived certificate must also have the peer's name, unless that is "".
func (id *linkIdentity) verify(peer string) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return errors.New("link: the peer has no certificate")
		}
		options := x509.VerifyOptions{Roots: id.authorities, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
		for _, c := range s.PeerCertificates[1:] {
			options.Intermediates.AddCert(c)
		}
		leaf := s.PeerCertificates[0]
		if _, err := leaf.Verify(options); err != nil {
			return fmt.Errorf("link: the peer's certificate is of another cluster, key or label: %w", err)
		}
		if id.derived && peer != "" && leaf.Subject.CommonName != peer {
			return fmt.Errorf("link: the relay at this address is %q, not %q", leaf.Subject.CommonName, peer)
		}
		return nil
	}
}
