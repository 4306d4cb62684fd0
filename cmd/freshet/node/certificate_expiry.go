package node

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/cmd/freshet/internal/expiry"
)

const expiryLogInterval = time.Hour

// watchExpiry logs each certificate that has expired or is about to, until ctx ends.
func (n *Node) watchExpiry(ctx context.Context) {
	loggedAt := map[string]time.Time{}
	for {
		for warning, at := range loggedAt {
			if time.Since(at) >= expiryLogInterval {
				delete(loggedAt, warning)
			}
		}
		warnings := n.certificates.expiryWarnings()
		warnings.AddFiles(n.member.TLS.Cert, n.member.TLS.Key)
		for _, warning := range warnings {
			if _, ok := loggedAt[warning]; !ok {
				loggedAt[warning] = time.Now()
				n.log.Warn(warning)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(certificateInterval):
		}
	}
}

// expiryWarnings is about the certificates in use, which may be older than their files. s can be nil.
func (s *certificateSet) expiryWarnings() (warnings expiry.Warnings) {
	if s == nil {
		return nil
	}
	for _, c := range s.local {
		subject := "the self-signed certificate"
		if c.certFile != "" {
			subject = expiry.InFile(c.certFile)
		}
		warnings.Add(subject, c.pair().Leaf)
	}
	if s.acme == nil {
		return warnings
	}
	for domain, pair := range s.acme.Certificates {
		if pair != nil {
			warnings.Add(expiry.OfDomain(domain), pair.Leaf)
		}
	}
	return warnings
}

func (s *certificateSet) expiring() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "freshet_certificate_expiring",
		Help: "1 while a public certificate is missing, or has less than a week and less than a quarter of its lifetime left; otherwise 0.",
	}, func() float64 {
		for _, pair := range s.pairs() {
			if pair == nil || expiry.IsNear(pair.Leaf) {
				return 1
			}
		}
		return 0
	})
}
