package systemd

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"freshet/deploy/internal/stage"
)

// mostExposure is what "systemd-analyze security" may say at most, from 0 to 10. What remains are network sockets and a port
// below 1024. An unhardened unit has 9.6.
const mostExposure = 2

func TestUnit(t *testing.T) {
	analyze := stage.Program(t, "systemd-analyze")
	unit := stage.Adapt(t, "freshet.service", "/usr/local/bin/freshet", stage.Program(t, "freshet"))
	if out, err := exec.Command(analyze, "verify", unit).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("verify: %v\n%s", err, out)
	}
	out, err := exec.Command(analyze, "security", "--offline=yes", "--no-pager", unit).CombinedOutput()
	level := regexp.MustCompile(`Overall exposure level for freshet.service: ([0-9.]+)`).FindSubmatch(out)
	if err != nil || level == nil {
		t.Fatalf("security: %v\n%s", err, out)
	}
	if exposure, _ := strconv.ParseFloat(string(level[1]), 64); exposure > mostExposure {
		t.Errorf("the exposure is %v, want at most %v:\n%s", exposure, mostExposure, out)
	}
}

// The configuration that the handbook starts from has no mistake, once its secrets are there.
func TestConfiguration(t *testing.T) {
	file := stage.Adapt(t, "freshet.yaml", "/var/lib/freshet", t.TempDir())
	freshet := stage.Program(t, "freshet")
	key, err := exec.Command(freshet, "key").Output()
	if err != nil {
		t.Fatal(err)
	}
	check := exec.Command(freshet, "check", filepath.Base(file))
	check.Dir = filepath.Dir(file)
	check.Env = append(os.Environ(), "FRESHET_CLUSTER_KEY="+string(key[:len(key)-1]), "FRESHET_PUBLISH_TOKENS=secret", stage.NoCA)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
