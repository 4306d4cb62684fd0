// Package expiry says when a certificate is about to expire. The log, "freshet check" and the alert's
// metric share its limit.
package expiry

import (
	"crypto/x509"
	"fmt"
	"time"

	"freshet/cluster/pemfile"
)

const maxNotice = 7 * 24 * time.Hour

// IsNear reports whether less than a week and less than a quarter of the lifetime is left. Renewals are
// usually due with a third or a half left, so one is overdue by then.
func IsNear(leaf *x509.Certificate) bool {
	lifetime := leaf.NotAfter.Sub(leaf.NotBefore)
	return time.Until(leaf.NotAfter) < min(maxNotice, lifetime/4)
}

// Warnings has a sentence for each certificate that was added, and has expired or is about to.
type Warnings []string

// Add checks a certificate. subject begins its sentence.
func (w *Warnings) Add(subject string, leaf *x509.Certificate) {
	at := leaf.NotAfter.UTC().Format(time.RFC3339)
	switch {
	case time.Now().After(leaf.NotAfter):
		*w = append(*w, fmt.Sprintf("%s expired at %s, so clients refuse it", subject, at))
	case IsNear(leaf):
		*w = append(*w, fmt.Sprintf("%s expires at %s, and has not been renewed", subject, at))
	}
}

// AddFiles checks the certificate in a file. It ignores files that are unset or cannot be loaded.
func (w *Warnings) AddFiles(certFile, keyFile string) {
	if certFile == "" {
		return
	}
	if pair, err := pemfile.LoadKeyPair(certFile, keyFile); err == nil {
		w.Add(InFile(certFile), pair.Leaf)
	}
}

// InFile returns the subject for a certificate file.
func InFile(path string) string { return "the certificate in " + path }

// OfDomain returns the subject for a domain of tls.acme.
func OfDomain(name string) string { return "the ACME certificate of " + name }
