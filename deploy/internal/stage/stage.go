// Package stage starts relays, and the servers around them, for the tests of deploy: with the files that operators get, and
// only their addresses and paths replaced.
package stage

import (
	"bytes"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
)

// Patience is how long tests wait for what must come.
const Patience = time.Minute

// Program returns the path of a program that "make tools" has built or installed. Without it the test is skipped.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Skipf("%s is not installed; make tools does that", name)
	}
	return path
}

// Relay starts "freshet run" with these flags, until the test ends, and returns when it is ready.
func Relay(t testing.TB, flags ...string) *child.Process {
	t.Helper()
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), Program(t, "freshet"), append([]string{"run", "-until-stdin-ends"}, flags...)...)
	relay, err := child.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = relay.Kill() }) // it may have ended
	return relay
}

// MemberFlags make a relay a member of a cluster without a key. join is a comma-separated list of
// gossip addresses; with none, the relay begins the cluster.
func MemberFlags(name, gossip, links, join string) []string {
	flags := []string{"-set", "cluster.name=" + name, "-set", "cluster.gossip=" + gossip, "-set", "cluster.links=" + links}
	if join != "" {
		flags = append(flags, "-set", "cluster.join="+join)
	}
	return flags
}

// Server is a program other than freshet.
type Server struct {
	cmd  *exec.Cmd
	said *child.Transcript
	once sync.Once
}

// Serve starts a program until the test ends, and returns when it takes connections at address.
func Serve(t testing.TB, address, program string, args ...string) *Server {
	t.Helper()
	s := &Server{cmd: exec.Command(Program(t, program), args...), said: child.NewTranscript()}
	s.cmd.Stdout, s.cmd.Stderr = s.said, s.said
	s.cmd.Dir = t.TempDir()
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	Eventually(t, func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err == nil
	}, func() string { return program + " does not listen at " + address + ":\n" + s.said.String() })
	return s
}

// PID returns the program's process id.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Kill ends the program at once. Its connections are cut.
func (s *Server) Kill() {
	s.once.Do(func() {
		_ = s.cmd.Process.Kill() // an error means that it has ended
		_ = s.cmd.Wait()
	})
}

// Eventually waits until done reports true. Otherwise the test fails with what is wrong.
func Eventually(t testing.TB, done func() bool, wrong func() string) {
	t.Helper()
	for deadline := time.Now().Add(Patience); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal(wrong())
		}
	}
}

// Adapt copies a file of deploy into the test's own folder, with each old text replaced by the new one that follows it.
// Every old text must be there.
func Adapt(t testing.TB, file string, oldnew ...string) (path string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(oldnew); i += 2 {
		if !bytes.Contains(text, []byte(oldnew[i])) {
			t.Errorf("%s has no %q", file, oldnew[i])
		}
	}
	path = filepath.Join(t.TempDir(), filepath.Base(file))
	if err := os.WriteFile(path, []byte(strings.NewReplacer(oldnew...).Replace(string(text))), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
