package config

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"

	"freshet/cluster/pemfile"
)

// Authorities returns the system's authorities, and those in the PEM file that a setting names.
func Authorities(name, path string) (*x509.CertPool, error) {
	pem, err := pemfile.Read(path)
	if err != nil {
		return nil, MissingFile(name, path, err)
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s: %s holds no certificate", name, path)
	}
	return roots, nil
}

// MissingFile returns the error for a file that a setting names, and that cannot be read.
func MissingFile(key, path string, err error) error {
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err
	}
	return fmt.Errorf("%s: %s: %w", key, path, err)
}
