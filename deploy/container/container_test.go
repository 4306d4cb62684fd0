package container

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

// The image builds without a daemon, and its relay runs as nobody in particular, healthy by the image's own check.
func TestImage(t *testing.T) {
	buildah := stage.Program(t, "buildah")
	stage.Program(t, "freshet")
	store := t.TempDir()
	command := func(args ...string) *exec.Cmd {
		return exec.Command(buildah, append([]string{"--root", filepath.Join(store, "root"), "--runroot", filepath.Join(store, "run"), "--storage-driver", "vfs"}, args...)...)
	}
	run := func(args ...string) string {
		t.Helper()
		out, err := command(args...).CombinedOutput()
		if err != nil {
			t.Fatalf("buildah %s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run("build", "--isolation", "chroot", "--format", "docker", "-t", "freshet", "-f", "Containerfile", "../..")
	container := run("from", "freshet")

	// The container shares this machine's network: ports of its own, in place of the image's.
	free, err := child.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	inside := func(args ...string) []string {
		return append([]string{"run", "--isolation", "chroot", "--env", "FRESHET_LISTEN_PLAIN=" + free[0], "--env", "FRESHET_LISTEN_ADMIN=" + free[1],
			"--env", "FRESHET_ADMIN=http://" + free[1], container, "--", "/freshet"}, args...)
	}
	run(inside("version")...) // the first run creates the mount points, and fails if another does so too
	relay := command(inside("run", "-until-stdin-ends")...)
	input, err := relay.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	relay.Stderr = &log
	if err := relay.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		input.Close()
		if err := relay.Wait(); err != nil {
			t.Errorf("the relay ended with %v", err)
		}
		if !strings.Contains(log.String(), "read the history") {
			t.Errorf("the relay keeps no history:\n%s", &log)
		}
	})
	var said []byte
	stage.Eventually(t, func() bool {
		said, err = command(inside("health", "-ready")...).CombinedOutput()
		return err == nil
	}, func() string { return "the relay is not healthy: " + string(said) })
	if got := string(said); got != "ready\n" {
		t.Errorf("the health check says %q", got)
	}
	if user := run("inspect", "--format", "{{.OCIv1.Config.User}}", container); user != "65532:65532" {
		t.Errorf("the relay runs as %q", user)
	}
}
