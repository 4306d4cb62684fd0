package container

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

// The image builds without a daemon, and its relay runs as nobody in particular, healthy by the image's own check.
// It is built and checked by the manual's commands, with buildah in place of docker.
func TestImage(t *testing.T) {
	buildah := stage.Program(t, "buildah")
	stage.Program(t, "freshet")
	manual := readCommands(t)
	store := t.TempDir()
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(buildah, append([]string{"--root", filepath.Join(store, "root"), "--runroot", filepath.Join(store, "run"), "--storage-driver", "vfs"}, args...)...)
		cmd.Dir = "../.."
		return cmd
	}
	run := func(args ...string) string {
		t.Helper()
		out, err := command(args...).CombinedOutput()
		if err != nil {
			t.Fatalf("buildah %s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run(append([]string{"build", "--isolation", "chroot", "--format", "docker"}, manual.build...)...)
	container := run("from", manual.image)

	// The container shares this machine's network: ports of its own, in place of the image's.
	free, err := child.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	inside := func(args ...string) []string {
		return append([]string{"run", "--isolation", "chroot", "--env", "FRESHET_LISTEN_PLAIN=" + free[0], "--env", "FRESHET_LISTEN_ADMIN=" + free[1],
			"--env", "FRESHET_ADMIN=http://" + free[1], "--env", manual.variable, container, "--"}, args...)
	}
	run(inside("/freshet", "version")...) // the first run creates the mount points, and fails if another does so too
	relay := command(inside("/freshet", "run", "-until-stdin-ends")...)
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
		said, err = command(inside(manual.exec...)...).CombinedOutput()
		return err == nil
	}, func() string { return "the relay is not healthy: " + string(said) })
	if got := string(said); got != "ready\n" {
		t.Errorf("the health check says %q", got)
	}
	if user := run("inspect", "--format", "{{.OCIv1.Config.User}}", container); user != "65532:65532" {
		t.Errorf("the relay runs as %q", user)
	}
}

// Docker's classic builder creates a WORKDIR as root, whatever USER says, and COPY keeps the owner of a
// directory that exists. TestImage cannot show that, since buildah gives a WORKDIR to the user.
func TestVolumeIsCreatedWithItsOwner(t *testing.T) {
	text, err := os.ReadFile("Containerfile")
	if err != nil {
		t.Fatal(err)
	}
	first := string(regexp.MustCompile(`(?m)^[A-Z]+ .*/var/lib/freshet$`).Find(text))
	if !strings.HasPrefix(first, "COPY ") || !strings.Contains(first, " --chown=65532:65532 ") {
		t.Errorf("the volume's directory is created by %q, want COPY --chown=65532:65532", first)
	}
}

// On a Mac, Go builds for Darwin by default. The image needs a Linux binary, which a Mac cannot run.
func TestStepsWorkOnAMac(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	// In place of the compiler, this prints the target system.
	tools := t.TempDir()
	const compiler = "#!/bin/sh\n[ $1 != build ] || echo compiled for $GOOS\n"
	if err := os.WriteFile(filepath.Join(tools, "go"), []byte(compiler), 0o755); err != nil {
		t.Fatal(err)
	}
	buildStep := regexp.MustCompile(`(?m)^[# ]*(make build.*)$`)
	for _, file := range []string{"Containerfile", "../compose/compose.yaml", "../../docs/operations/deployment.md"} {
		text, err := os.ReadFile(file)
		step := buildStep.FindSubmatch(text)
		if step == nil {
			t.Fatalf("%s has no build step: %v", file, err)
		}
		build := exec.Command("sh", "-c", string(step[1]))
		build.Dir = "../.."
		build.Env = append(os.Environ(), "GOOS=darwin", "PATH="+tools+":"+os.Getenv("PATH"))
		if out, err := build.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("compiled for linux")) {
			t.Errorf("%s: want a Linux binary from %q, got %v\n%s", file, step[1], err, out)
		}
		if bytes.Contains(text, []byte("$(bin/freshet")) {
			t.Errorf("%s runs the Linux binary outside the container", file)
		}
	}
}

// commands is what buildah can use of the manual's docker commands.
type commands struct {
	build, exec     []string // the arguments
	variable, image string   // of docker run
}

// The other flags of "docker run" need a Docker engine, and "make tools" has run "make build".
var dockerBlock = regexp.MustCompile(`^make build GOOS=linux
docker build (.+)
token=\$\(openssl rand -hex 32\)
docker run .*--name relay .*\\
.* -e (\S+) (\S+)
docker exec relay (.+)
$`)

func readCommands(t *testing.T) commands {
	for _, block := range stage.Blocks(t, "operations/deployment.md") {
		if match := dockerBlock.FindStringSubmatch(block.Text); match != nil {
			variable := strings.Replace(match[2], `"$token"`, "generated", 1)
			return commands{build: strings.Fields(match[1]), variable: variable, image: match[3], exec: strings.Fields(match[4])}
		}
	}
	t.Fatalf("deployment.md has no block like\n%s", dockerBlock)
	return commands{}
}
