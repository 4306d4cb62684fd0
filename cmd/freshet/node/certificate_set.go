package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/acme"
)

// A certificateSet has all certificates of the public listener, and selects one by SNI.
type certificateSet struct {
	local []*certificate // from files, or self-signed, in the order of the configuration
	acme  *acme.Client   // nil = off
}

// openCertificates loads the certificates that c asks for; nil = none. It does not contact a CA.
func openCertificates(c config.TLS, log *slog.Logger) (*certificateSet, error) {
	if !c.On() {
		return nil, nil
	}
	s := &certificateSet{}
	first, err := openCertificate(c, log)
	errs := []error{err}
	if first != nil {
		s.local = append(s.local, first)
	}
	for i, pair := range c.Certificates {
		next := &certificate{setting: fmt.Sprintf("tls.certificates[%d]", i), certFile: pair.Cert, keyFile: pair.Key, log: log}
		_, err := next.reload(true)
		s.local, errs = append(s.local, next), append(errs, err)
	}
	if len(c.ACME.Domains) > 0 {
		s.acme, err = acme.New(c.ACME, log)
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if s.acme != nil {
		s.acme.Fallback = s.validLocal
	}
	return s, nil
}

// checkCertificates reports whether the files that c names are usable.
func checkCertificates(c config.TLS) error {
	c.SelfSigned.On = false // opening that one would write it
	_, err := openCertificates(c, slog.New(slog.DiscardHandler))
	return err
}

// openTLS returns the TLS configuration of the public listener; nil = it has none.
func (n *Node) openTLS() (*tls.Config, error) {
	s := n.certificates
	if s != nil || n.member.TLS.Cert != "" {
		n.background = append(n.background, n.watchExpiry)
	}
	if s == nil {
		return nil, nil
	}
	if s.acme != nil {
		if err := n.openACME(s.acme); err != nil {
			return nil, err
		}
	}
	for _, c := range s.local {
		n.background = append(n.background, c.watch)
	}
	n.metrics.MustRegister(s.expiry(), s.expiring(), s.lastReload())
	secure := s.config()
	n.shareTicketKeys(secure)
	return secure, nil
}

func (s *certificateSet) config() *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: s.choose}
	if s.acme != nil {
		c.NextProtos = []string{acme.Protocol}
	}
	return c
}

// choose returns the name's ACME certificate, else the first that has the name and a key type that
// the client supports, else the first of all.
func (s *certificateSet) choose(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if s.acme != nil {
		if pair, err := s.acme.Certificate(hello); pair != nil || err != nil {
			return pair, err
		}
	}
	pairs := slices.DeleteFunc(s.pairs(), func(pair *tls.Certificate) bool { return pair == nil })
	if len(pairs) == 0 {
		return nil, errors.New("no ACME certificate has been issued yet")
	}
	i := slices.IndexFunc(pairs, func(pair *tls.Certificate) bool { return hello.SupportsCertificate(pair) == nil })
	return pairs[max(i, 0)], nil
}

// validLocal returns the first unexpired certificate from the files that suits a client, or nil.
func (s *certificateSet) validLocal(hello *tls.ClientHelloInfo) *tls.Certificate {
	for _, c := range s.local {
		pair := c.pair()
		if time.Now().Before(pair.Leaf.NotAfter) && hello.SupportsCertificate(pair) == nil {
			return pair
		}
	}
	return nil
}

// pairs returns the current certificates, with nil for each that ACME has yet to obtain.
func (s *certificateSet) pairs() (all []*tls.Certificate) {
	for _, c := range s.local {
		all = append(all, c.pair())
	}
	if s.acme != nil {
		for _, pair := range s.acme.Certificates {
			all = append(all, pair)
		}
	}
	return all
}

func (s *certificateSet) expiry() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "freshet_certificate_expires_timestamp_seconds",
		Help: "The earliest expiry of the public listener's certificates, in seconds since 1970; 0 while an ACME certificate is missing.",
	}, func() float64 {
		earliest := math.Inf(1)
		for _, pair := range s.pairs() {
			if pair == nil {
				return 0
			}
			earliest = min(earliest, float64(pair.Leaf.NotAfter.Unix()))
		}
		return earliest
	})
}

func (s *certificateSet) lastReload() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "freshet_certificate_last_reload_successful",
		Help: "0 while the changed files of a public certificate cannot be loaded, so that the relay serves the old one; otherwise 1.",
	}, func() float64 {
		if slices.ContainsFunc(s.local, func(c *certificate) bool { return c.failed.Load() }) {
			return 0
		}
		return 1
	})
}

// reload reads the files again that c still names. Other files need a restart, so it only checks
// them. s can be nil.
func (s *certificateSet) reload(c config.TLS) error {
	if err := checkCertificates(c); err != nil || s == nil {
		return err
	}
	named := append([]config.KeyPair{{Cert: c.Cert, Key: c.Key}}, c.Certificates...)
	for _, current := range s.local {
		if slices.Contains(named, config.KeyPair{Cert: current.certFile, Key: current.keyFile}) {
			if _, err := current.reload(true); err != nil {
				return err
			}
		}
	}
	return nil
}
