package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCertificateAndAdminSettings(t *testing.T) {
	for text, want := range map[string]string{
		"tls: {certificates: [{cert: a, key: b}]}":                     "",
		"tls: {certificates: [{cert: a}]}":                             "tls.certificates[0]: needs both",
		"tls: {acme: {domains: [Relay.Test.], dir: d}}":                "",
		"tls: {acme: {domains: [a.test]}}":                             "needs tls.acme.dir",
		"tls: {acme: {domains: ['*.a.test'], dir: d}}":                 "tls.acme.domains[0]",
		"tls: {acme: {domains: [127.0.0.1], dir: d}}":                  "tls.acme.domains[0]",
		"tls: {acme: {domains: [a.test], dir: d, url: staging}}":       "tls.acme.url",
		"tls: {acme: {domains: [a.test], dir: d}}\ncluster: {name: a}": "needs cluster.key or cluster.tls",
		"listen: {admin_token: short}":                                 "fewer than 16",
		"listen: {admin_token: a token with some spaces}":              "printable ASCII",
		"listen: {admin_token: '${EMPTY}'}":                            "EMPTY is empty",
	} {
		file := filepath.Join(t.TempDir(), "freshet.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Load(Layers{File: file, Environ: []string{"FRESHET_LISTEN_PUBLIC=127.0.0.1:0", "EMPTY="}})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	if pairs, err := parseKeyPairs("[{cert: a, key: b}]"); err != nil || len(pairs) != 1 || pairs[0] != (KeyPair{"a", "b"}) {
		t.Errorf("from a flag: %v, %v", pairs, err)
	}
}
