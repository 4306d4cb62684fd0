package stage

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
)

// ClusterKey is the variable that gives a relay a cluster key.
var ClusterKey = "FRESHET_CLUSTER_KEY=" + config.FormatKey([32]byte{1, 2, 3})

// AdminToken is the variable that the manual sets wherever the admin listener is on the network.
const AdminToken = "FRESHET_LISTEN_ADMIN_TOKEN=a-token-for-the-admin-listener"

// NoCA is the variable that keeps a shipped file's tls.acme away from Let's Encrypt.
const NoCA = "FRESHET_TLS_ACME_URL=https://ca.invalid/dir"

// Check runs "freshet check" on a file, with these further variables, and returns what it prints.
func Check(t testing.TB, file string, variables ...string) ([]byte, error) {
	t.Helper()
	cmd := exec.Command(Program(t, "freshet"), "check", file)
	cmd.Env = append(os.Environ(), variables...)
	return cmd.CombinedOutput()
}

// ExpectNoWarning fails the test unless "freshet check" finds neither a mistake nor a reason to warn.
func ExpectNoWarning(t testing.TB, file string, variables ...string) {
	t.Helper()
	out, err := Check(t, file, variables...)
	if err != nil {
		t.Errorf("freshet check: %v\n%s", err, out)
		return
	}
	for line := range strings.Lines(string(out)) {
		isVerdict := strings.HasSuffix(line, ": no mistake found\n")
		isCapacity := strings.HasPrefix(line, "this machine has room for ")
		if !isVerdict && !isCapacity {
			t.Errorf("freshet check warns: %s", line)
		}
	}
}
