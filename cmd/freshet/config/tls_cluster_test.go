package config

import "testing"

func TestAuthenticatedClusterMayUseACME(t *testing.T) {
	for name, authentication := range map[string][]string{
		"key": {"FRESHET_CLUSTER_KEY=MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="},
		"TLS": {"FRESHET_CLUSTER_TLS_CERT=cert", "FRESHET_CLUSTER_TLS_KEY=key", "FRESHET_CLUSTER_TLS_CA=ca"},
	} {
		environ := []string{
			"FRESHET_LISTEN_PUBLIC=127.0.0.1:0", "FRESHET_CLUSTER_NAME=a",
			"FRESHET_TLS_ACME_DOMAINS=a.test", "FRESHET_TLS_ACME_DIR=d",
		}
		if _, err := Load(Layers{Environ: append(environ, authentication...)}); err != nil {
			t.Errorf("with %s: %v", name, err)
		}
	}
}
