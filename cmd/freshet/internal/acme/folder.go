package acme

import (
	"bytes"
	"context"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"freshet/cmd/freshet/config"
)

// A folder is the path of the files for one CA. The first three are in the format of autocert.DirCache,
// which releases up to 0.10.0 use.
//
//	acme_account+key   PEM: this relay's account key
//	DOMAIN             PEM: the certificate's key, and then its chain
//	DOMAIN+token       PEM: the same for the response to a pending challenge; only outside a cluster
//	DOMAIN+attempts    JSON: the attempts; only in a cluster
type folder string

const (
	accountFile    = "acme_account+key"
	responseSuffix = "+token"
	attemptsSuffix = "+attempts"

	storeRetry = time.Minute
)

// folderOf gives each CA its own folder, or a staging certificate would survive the switch to production.
func folderOf(settings config.ACME) folder {
	return folder(filepath.Join(settings.Dir, url.QueryEscape(strings.TrimPrefix(settings.URL, "https://"))))
}

func (f folder) prepare() error {
	probe, err := f.createTemp()
	if err != nil {
		return withoutPath(err)
	}
	probe.Close()
	return withoutPath(os.Remove(probe.Name()))
}

func (f folder) createTemp() (*os.File, error) {
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return nil, err
	}
	return os.CreateTemp(string(f), "+new")
}

func (f folder) read(name string) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join(string(f), name))
	return text, withoutPath(err)
}

// write replaces a file atomically, unless it already has the text.
func (f folder) write(name string, text []byte) error {
	if old, err := f.read(name); err == nil && bytes.Equal(old, text) {
		return nil
	}
	file, err := f.createTemp()
	if err != nil {
		return withoutPath(err)
	}
	defer os.Remove(file.Name())
	_, err = file.Write(text)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return withoutPath(err)
	}
	return withoutPath(os.Rename(file.Name(), filepath.Join(string(f), name)))
}

// withoutPath removes the folder's name from an error, since it has any credential of tls.acme.url.
func withoutPath(err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("%s: %w", failed.Op, failed.Err)
	}
	if failed, ok := errors.AsType[*os.LinkError](err); ok {
		return fmt.Errorf("%s: %w", failed.Op, failed.Err)
	}
	return err
}

// accountKey reads the key, or else creates it.
func (f folder) accountKey() (crypto.Signer, error) {
	text, err := f.read(accountFile)
	if err == nil {
		return parseAccountKey(text)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	text, err = encodePEM(key, nil)
	if err != nil {
		return nil, err
	}
	return key, f.write(accountFile, text)
}

// parseAccountKey also takes the encodings in which an operator may have put an existing account there.
func parseAccountKey(text []byte) (crypto.Signer, error) {
	errDamaged := errors.New("not a private key in PEM; delete the file to get a new account")
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errDamaged
	}
	if key, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	key, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
	if signer, ok := key.(crypto.Signer); ok {
		return signer, nil
	}
	return nil, errDamaged
}

// writeResponse lets the relays that share the folder respond to a challenge.
func (f folder) writeResponse(name, keyAuthorization string) error {
	response, err := challengeCertificate(name, keyAuthorization)
	if err != nil {
		return err
	}
	return f.write(name+responseSuffix, response.text)
}

// readResponse returns the response to the challenge of another relay that shares the folder.
func (f folder) readResponse(name string) (*certificate, error) {
	text, err := f.read(name + responseSuffix)
	if err != nil {
		return nil, fmt.Errorf("no ACME challenge is pending for %s", name)
	}
	return parseCertificate(text, name)
}

// removeResponse ignores a failure, since an old response passes no new challenge.
func (f folder) removeResponse(name string) {
	_ = os.Remove(filepath.Join(string(f), name+responseSuffix))
}

// load takes what is newer in the folder. A damaged file counts as missing, and will be replaced.
func (d *domain) load() {
	text, _ := d.client.folder.read(d.name)
	if stored, err := parseCertificate(text, d.name); err == nil && !stored.isFromFuture() {
		d.install(stored, "tls.acme.dir")
	}
	if d.client.Cluster == nil {
		return
	}
	var stored attempts
	text, _ = d.client.folder.read(d.name + attemptsSuffix)
	if err := json.Unmarshal(text, &stored); err == nil {
		d.mergeAttempts(stored)
	}
}

// store writes each change to the folder, until ctx ends. It logs the first of a series of failures.
func (d *domain) store(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-d.wakeStore:
		case <-retry:
		case <-ctx.Done():
			isPending := len(d.wakeStore) > 0 || retry != nil
			if isPending { // otherwise a folder that the operator has deleted would return
				_ = d.save()
			}
			return
		}
		err := d.save()
		if err == nil {
			retry = nil
			continue
		}
		if retry == nil {
			d.log.Error("ACME certificate not stored", "error", fmt.Errorf("tls.acme.dir: %w", err))
		}
		retry = time.After(storeRetry)
	}
}

func (d *domain) save() error {
	current, shared := d.state()
	if current != nil {
		if err := d.client.folder.write(d.name, current.text); err != nil {
			return err
		}
	}
	if d.client.Cluster == nil {
		return nil
	}
	text, err := json.Marshal(shared)
	if err != nil {
		return err
	}
	return d.client.folder.write(d.name+attemptsSuffix, text)
}
