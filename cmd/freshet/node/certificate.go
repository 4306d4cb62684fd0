package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"freshet/cluster/pemfile"
	"freshet/cmd/freshet/config"
)

// certificateInterval is how often the files behind a certificate are checked for changes.
const certificateInterval = 5 * time.Second

// A certificate is one certificate of the public listener. If its files change, it is read again. If that fails, the
// old one stays, and each check tries again: a change of permissions does not show in the stamp.
type certificate struct {
	// Static after construction.
	setting           string // the section that names the files
	certFile, keyFile string // "" = self-signed, never read again
	log               *slog.Logger

	failed atomic.Bool // the last attempt to read the files did

	// Guarded by mu.
	mu      sync.Mutex
	current *tls.Certificate
	stamp   fileStamp // of the files that current is from
}

// A fileStamp changes when one of the two files changes. It follows links, since Kubernetes renews a file by changing a
// link.
type fileStamp struct {
	cert, key         time.Time
	certSize, keySize int64
}

// openCertificate loads or makes the certificate that c asks for; nil = none.
func openCertificate(c config.TLS, log *slog.Logger) (*certificate, error) {
	switch {
	case c.SelfSigned.On:
		pair, err := keptSelfSigned(c.SelfSigned.Names, time.Now(), log)
		if err != nil {
			return nil, fmt.Errorf("tls.self_signed: %w", err)
		}
		return &certificate{current: pair}, nil
	case c.Cert != "":
		loaded := &certificate{setting: "tls", certFile: c.Cert, keyFile: c.Key, log: log}
		if _, err := loaded.reload(true); err != nil {
			return nil, err
		}
		return loaded, nil
	}
	return nil, nil
}

func (c *certificate) pair() *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

// reload reads the files if they have changed since they were loaded, or if force is set. It returns true if there is a
// new certificate.
func (c *certificate) reload(force bool) (renewed bool, err error) {
	if c.certFile == "" {
		return false, nil
	}
	defer func() { c.failed.Store(err != nil) }()
	stamp, err := c.stampNow()
	c.mu.Lock()
	same := err == nil && stamp == c.stamp
	c.mu.Unlock()
	if err != nil || same && !force {
		return false, err
	}
	pair, err := pemfile.LoadKeyPair(c.certFile, c.keyFile)
	if err != nil {
		return false, fmt.Errorf("%s.cert %s and %s.key %s: %w", c.setting, c.certFile, c.setting, c.keyFile, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current, c.stamp = &pair, stamp
	return true, nil
}

func (c *certificate) stampNow() (fileStamp, error) {
	cert, err := os.Stat(c.certFile)
	if err != nil {
		return fileStamp{}, config.MissingFile(c.setting+".cert", c.certFile, err)
	}
	key, err := os.Stat(c.keyFile)
	if err != nil {
		return fileStamp{}, config.MissingFile(c.setting+".key", c.keyFile, err)
	}
	return fileStamp{cert.ModTime(), key.ModTime(), cert.Size(), key.Size()}, nil
}

// watch reads the files again when they have changed, until ctx ends. It logs each failure once.
func (c *certificate) watch(ctx context.Context) {
	ticker := time.NewTicker(certificateInterval)
	defer ticker.Stop()
	logged := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		switch renewed, err := c.reload(false); {
		case err != nil && err.Error() != logged:
			logged = err.Error()
			c.log.Error("certificate not renewed, the old one stays", "error", err)
		case renewed:
			logged = ""
			c.log.Info("certificate renewed", "cert", c.certFile)
		}
	}
}
