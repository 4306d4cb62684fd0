package warnings

import (
	"path/filepath"
	"testing"

	"freshet/cmd/freshet/config"
)

// The mistake is reported as an error elsewhere. Looking for expiries must not crash on it.
func TestExpiriesWithAMissingCAFile(t *testing.T) {
	c := config.Default()
	c.TLS.ACME.Domains, c.TLS.ACME.Dir = []string{"relay.test"}, t.TempDir()
	c.TLS.ACME.CA = filepath.Join(t.TempDir(), "missing.pem")
	if got := expiries(c); len(got) > 0 {
		t.Errorf("got the warnings %q, want none", got)
	}
}
