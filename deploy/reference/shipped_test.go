package reference

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"freshet/deploy/internal/stage"
)

// The configuration files that operators start from give no warning, once their certificate and secrets are there.
// The tests of Compose and of the chart check theirs.
func TestShippedFilesGiveNoWarning(t *testing.T) {
	pem := stage.Certificate(t, 90*24*time.Hour)
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("a-token-for-the-mirror"), 0o600); err != nil {
		t.Fatal(err)
	}
	paths := strings.NewReplacer("/etc/freshet/tls/fullchain.pem", pem, "/etc/freshet/tls/privkey.pem", pem,
		"/etc/freshet/mirror.token", token, "/var/lib/freshet", t.TempDir())
	member := []string{stage.ClusterKey, "FRESHET_PUBLISH_TOKENS=secret", "REGION=virginia", "PUBLIC_ADDRESS=192.0.2.1"}
	member = append(member, stage.NoCA, "FRESHET_ACCESS_SECRET="+strings.Repeat("s", 32))
	for name, variables := range map[string][]string{
		"systemd/freshet.yaml":   member,
		"dist/freshet.yaml":      member,
		"regions/hub.yaml":       member,
		"regions/edge.yaml":      member,
		"mirror/freshet.yaml":    nil,
		"container/freshet.yaml": {stage.AdminToken},
	} {
		t.Run(name, func(t *testing.T) {
			text, err := os.ReadFile("../" + name)
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(t.TempDir(), "freshet.yaml")
			if err := os.WriteFile(file, []byte(paths.Replace(string(text))), 0o600); err != nil {
				t.Fatal(err)
			}
			stage.ExpectNoWarning(t, file, variables...)
		})
	}
}
