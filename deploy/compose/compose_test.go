package compose

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/types"

	"freshet/cmd/freshet/config"
	"freshet/deploy/internal/stage"
)

// Compose's own reader takes the file, and the files that it mounts are there. Images cannot be had in tests.
func TestCompose(t *testing.T) {
	options, err := cli.NewProjectOptions([]string{"compose.yaml"}, cli.WithEnv([]string{stage.ClusterKey, stage.AdminToken, "FRESHET_PUBLISH_TOKENS=token"}))
	if err != nil {
		t.Fatal(err)
	}
	project, err := options.LoadProject(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	relays := 0
	for _, service := range project.Services {
		for _, volume := range service.Volumes {
			if volume.Type == types.VolumeTypeBind {
				if found, _ := filepath.Glob(volume.Source); found == nil {
					t.Errorf("%s mounts %s, which is not there", service.Name, volume.Source)
				}
			}
		}
		if service.Build != nil {
			relays++
			if service.Image != "" {
				t.Errorf("%s builds the tag %q, which collides with the other relays' builds", service.Name, service.Image)
			}
			var variables []string
			for name, value := range service.Environment {
				variables = append(variables, name+"="+*value)
			}
			stage.ExpectNoWarning(t, stage.Adapt(t, "../container/freshet.yaml", "/var/lib/freshet", t.TempDir()), variables...)
			if grace, least := time.Duration(*service.StopGracePeriod), config.Default().Drain+5*time.Second; grace < least {
				t.Errorf("%s is killed after %v, and may need %v", service.Name, grace, least)
			}
		}
	}
	if relays != 3 {
		t.Errorf("there are %d relays", relays)
	}
	check := exec.Command(stage.Program(t, "promtool"), "check", "config", stage.Adapt(t, "prometheus.yaml", "rule_files: [alerts.yaml]", "rule_files: []"))
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
