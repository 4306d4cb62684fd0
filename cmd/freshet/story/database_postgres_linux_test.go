package story

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// nobodyID is the user and group that root runs PostgreSQL as, because it refuses to run as root.
const nobodyID = 65534

// A postgres is a PostgreSQL server of one test, on loopback.
type postgres struct {
	t      *testing.T
	url    string
	port   string
	dir    string
	bin    string              // has initdb and postgres
	user   *syscall.Credential // nil: the test's own
	server *daemon
}

func startPostgres(t *testing.T, address string) *postgres {
	t.Helper()
	initdb, err := exec.LookPath("initdb")
	if err != nil {
		t.Skip("PostgreSQL is not installed")
	}
	dir, err := os.MkdirTemp("", "postgres") // another user cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	password := rand.Text()
	if err := os.WriteFile(filepath.Join(dir, "password"), []byte(password), 0o600); err != nil {
		t.Fatal(err)
	}

	p := &postgres{t: t, dir: dir, bin: filepath.Dir(initdb)}
	p.url = "postgresql://postgres:" + password + "@" + address + "/postgres"
	_, p.port, _ = strings.Cut(address, ":")
	if os.Geteuid() == 0 {
		p.dropRoot()
	}
	p.output(p.command("initdb", "-D", "data", "-U", "postgres", "-A", "md5", "--pwfile=password",
		"-E", "UTF8", "--no-locale", "--no-sync"))
	p.start()
	return p
}

// dropRoot hands the directory to nobody. That user may have no access to the checkout, so it gets a
// copy of what "make tools" has unpacked there.
func (p *postgres) dropRoot() {
	p.t.Helper()
	if _, err := os.Stat(filepath.Join(p.bin, "servers")); err == nil {
		const copyServer = `shopt -s nullglob; mkdir "$1"; cd "$0"
			tar cf - --exclude={bitcode,'libLLVM*','libz3*'} initdb postgres \
				servers/usr/*/postgresql servers/{usr/,}lib/*-linux-gnu | tar xf - -C "$1"`
		copied := filepath.Join(p.dir, "bin")
		p.output(exec.Command("bash", "-euo", "pipefail", "-c", copyServer, p.bin, copied))
		p.bin = copied
	}
	err := filepath.WalkDir(p.dir, func(path string, _ os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, nobodyID, nobodyID)
	})
	if err != nil {
		p.t.Fatal(err)
	}
	p.user = &syscall.Credential{Uid: nobodyID, Gid: nobodyID}
}

func (p *postgres) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(p.bin, name), args...)
	cmd.Dir = p.dir
	cmd.Env = []string{"PATH=/usr/bin:/bin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.user}
	return cmd
}

func (p *postgres) output(cmd *exec.Cmd) string {
	p.t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		p.t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func (p *postgres) start() {
	p.t.Helper()
	cmd := p.command("postgres", "-D", "data", "-h", "127.0.0.1", "-p", p.port,
		"--unix_socket_directories=", "--fsync=off", "--jit=off", "--shared_buffers=16MB")
	p.server = startDaemon(p.t, cmd, syscall.SIGQUIT)
	p.server.awaitOutput("ready to accept connections")
}

// crash stops the server without a checkpoint, and returns when it has recovered.
func (p *postgres) crash() {
	p.t.Helper()
	p.server.kill()
	p.start()
}

func (p *postgres) query(sql string) string {
	p.t.Helper()
	return p.output(exec.Command("psql", "-XAtq", "-c", sql, p.url))
}

func (p *postgres) awaitTrue(sql string) {
	p.t.Helper()
	eventually(p.t, sql, func() (string, bool) {
		result := p.query(sql)
		return result, result == "t"
	})
}
