package handbook

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"freshet/deploy/internal/stage"
)

// insideVariable says that this process is the one that the test runs in a network namespace of its own.
const insideVariable = "HANDBOOK_INSIDE"

// runInside runs the test again, in a process whose network and mounts are its own, and reports whether this is that process.
//
//	this process: HAProxy, viewers, the operator
//	    │10.99.1.1      │10.99.2.1      │10.99.3.1      │10.99.4.1
//	    │10.99.1.2      │10.99.2.2      │10.99.3.2      │10.99.4.2
//	  relay1          relay2          relay3          relay4          each in namespaces of its own
func runInside(t *testing.T) bool {
	if os.Getenv(insideVariable) != "" {
		return true
	}
	for _, program := range []string{"freshet", "haproxy", "ip", "nsenter", "setpriv", "useradd", "openssl", "pebble"} {
		stage.Program(t, program)
	}
	try := exec.Command("sh", "-c", `mount -t tmpfs tmpfs /mnt && mkdir /mnt/new /mnt/work && mount -t overlay overlay -o lowerdir=/etc,upperdir=/mnt/new,workdir=/mnt/work /etc`)
	try.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Unshareflags: syscall.CLONE_NEWNS}
	if out, err := try.CombinedOutput(); err != nil {
		t.Skipf("this user may not make machines out of namespaces: %v %s", err, out)
	}
	if out, err := makeArchive(); err != nil {
		t.Fatalf("make archive: %v\n%s", err, out)
	}
	t.Parallel() // these tests mostly wait
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	inside := exec.Command(program, "-test.run=^"+t.Name()+"$", "-test.v")
	inside.Env = append(os.Environ(), insideVariable+"=1")
	inside.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	out, err := inside.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	inside.Stderr = inside.Stdout
	if err := inside.Start(); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		t.Log(lines.Text())
	}
	if err := inside.Wait(); err != nil {
		t.Error(err)
	}
	return false
}

// machines are what the operator has. The folder has a file for each, with its process id, for testdata/ssh.
type machines struct {
	t      *testing.T
	folder string
	names  []string // of those that run
}

func newMachines(t *testing.T) *machines {
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644); err != nil {
		t.Fatal(err)
	}
	m := &machines{t: t, folder: t.TempDir()}
	m.command("ip", "link", "set", "lo", "up")
	return m
}

// add makes relayN.
func (m *machines) add(number int) {
	m.t.Helper()
	name, net := fmt.Sprint("relay", number), fmt.Sprintf("10.99.%d.", number)
	keeper := exec.Command(testdata(m.t, "host"), name, m.t.TempDir())
	keeper.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS, Pdeathsig: syscall.SIGKILL,
	}
	keeper.Stderr = os.Stderr
	in, err := keeper.StdinPipe()
	if err != nil {
		m.t.Fatal(err)
	}
	out, err := keeper.StdoutPipe()
	if err != nil {
		m.t.Fatal(err)
	}
	if err := keeper.Start(); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() {
		in.Close()
		_ = keeper.Wait()
	})
	if line, err := bufio.NewReader(out).ReadString('\n'); err != nil || line != "ready\n" {
		m.t.Fatalf("%s does not start: %q, %v", name, line, err)
	}
	pid := strconv.Itoa(keeper.Process.Pid)
	if err := os.WriteFile(filepath.Join(m.folder, name), []byte(pid), 0o600); err != nil {
		m.t.Fatal(err)
	}
	m.command("ip", "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", pid)
	m.command("ip", "addr", "add", net+"1/30", "dev", name)
	m.command("ip", "link", "set", name, "up")
	m.on(name, "ip addr add "+net+"2/30 dev eth0 && ip link set eth0 up && ip route add default via "+net+"1")
	// No relay may ask Let's Encrypt, whatever its file says.
	m.on(name, `mkdir -p /etc/systemd/system/freshet.service.d
		printf '[Service]\nEnvironment=`+ownCA+`\n' > /etc/systemd/system/freshet.service.d/ca.conf`)
	m.names = append(m.names, name)
}

// on runs a shell script on a machine, as root, and returns what it prints.
func (m *machines) on(name, script string) string {
	m.t.Helper()
	return m.command(testdata(m.t, "ssh"), name, "set -e\n"+script)
}

// here runs a shell script where the operator sits.
func (m *machines) here(script string) string {
	m.t.Helper()
	return m.command("sh", "-e", "-c", script)
}

func (m *machines) command(args ...string) string {
	m.t.Helper()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "HOSTS="+m.folder, "PATH="+filepath.Dir(testdata(m.t, "ssh"))+":/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	out, err := cmd.CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

func testdata(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return path
}
