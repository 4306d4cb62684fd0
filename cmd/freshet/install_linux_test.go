package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakePrograms stand in for those that .ci/install calls, as an ordinary user. Apt has the packages in
// $KNOWN, each with one command of its name.
var fakePrograms = map[string]string{
	"id":       `echo 1000`,
	"sudo":     `echo sudo >>"$CALLS"; exit 1`,
	"dpkg-deb": `mkdir -p "$3/usr/bin" && install -m 755 "$2" "$3/usr/bin/$(basename "$2" .deb)"`,
	"apt-get": `case "$1 $2" in
		"indextargets ") echo "$LISTS" ;;
		"--simulate install") shift 3; for p; do case " $KNOWN " in *" $p "*) echo "Inst $p" ;; *) exit 100 ;; esac; done ;;
		"-q download") shift 2; echo download >>"$CALLS"; [ -z "$OFFLINE" ] || exit 100
			for p; do echo '#!/bin/sh' >"$p.deb"; done ;;
		*) exit 100 ;;
		esac`,
}

// An installCheckout is a directory with .ci/install and fakePrograms.
type installCheckout struct {
	t   *testing.T
	top string
}

func newInstallCheckout(t *testing.T) installCheckout {
	if testing.Short() {
		t.Skip("runs another program")
	}
	c := installCheckout{t, filepath.Join(t.TempDir(), "my checkout")}
	script, err := os.ReadFile("../../.ci/install")
	if err != nil {
		t.Fatal(err)
	}
	c.write(".ci/install", string(script))
	for name, text := range fakePrograms {
		c.write("fakes/"+name, "#!/bin/sh\n"+text+"\n")
	}
	return c
}

func (c installCheckout) path(name string) string { return filepath.Join(c.top, name) }

func (c installCheckout) write(name, text string) {
	if err := os.MkdirAll(filepath.Dir(c.path(name)), 0o700); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(c.path(name), []byte(text), 0o700); err != nil {
		c.t.Fatal(err)
	}
}

func (c installCheckout) has(name string) bool {
	_, err := os.Stat(c.path(name))
	return err == nil
}

// run returns the downloads and calls of sudo, in order.
func (c installCheckout) run(args string, env ...string) string {
	c.t.Helper()
	c.write("calls", "")
	cmd := exec.Command("sh", append([]string{c.path(".ci/install")}, strings.Fields(args)...)...)
	cmd.Env = append([]string{"PATH=" + c.path("fakes") + ":" + os.Getenv("PATH"), "CALLS=" + c.path("calls"), "LISTS=main"}, env...)
	if output, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("install %s: %v\n%s", args, err, output)
	}
	calls, err := os.ReadFile(c.path("calls"))
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.TrimSpace(string(calls))
}

func TestInstallLeavesNoBrokenLauncher(t *testing.T) {
	c := newInstallCheckout(t)
	c.run("servers a:a", "KNOWN=a b")
	c.run("servers a:a b:b", "KNOWN=a b", "OFFLINE=1")
	if output, err := exec.Command("sh", c.path("bin/a")).CombinedOutput(); err != nil {
		t.Errorf("after a failed download, the launcher fails: %v: %s", err, output)
	}
	c.run("servers a:a b:b", "KNOWN=b")
	if c.has("bin/a") {
		t.Error("a launcher has outlived its server")
	}
}

func TestInstallLooksAgainForAMissingServer(t *testing.T) {
	c := newInstallCheckout(t)
	c.run("servers a:a b:b", "KNOWN=a")
	if calls := c.run("servers a:a b:b", "KNOWN=a"); calls != "" {
		t.Errorf("with nothing new to get, the calls are %q", calls)
	}
	if !c.has("bin/a") || c.has("bin/servers/.unpacked") {
		t.Error("while apt lacks b, want a launcher for a, and no .unpacked")
	}
	c.run("servers a:a b:b", "KNOWN=a b")
	if !c.has("bin/b") || !c.has("bin/servers/.unpacked") {
		t.Error("once apt has b, want its launcher, and .unpacked")
	}
}

func TestInstallAsksForSudoOnlyIfThatCanHelp(t *testing.T) {
	c := newInstallCheckout(t)
	for _, step := range []struct{ verb, env, want string }{
		{"packages", "KNOWN=", ""},
		{"packages", "KNOWN=a", "sudo"},
		{"packages", "LISTS=", "sudo"},
		{"servers", "LISTS=", "sudo"},
		{"servers", "KNOWN=", ""},
	} {
		if calls := c.run(step.verb+" absent-command:a", step.env); calls != step.want {
			t.Errorf("%s with %s: the calls are %q, want %q", step.verb, step.env, calls, step.want)
		}
	}
}

func TestInstallFindsALibraryByItsPath(t *testing.T) {
	c := newInstallCheckout(t)
	library := filepath.Join(t.TempDir(), "library")
	if calls := c.run("packages "+library+":a", "KNOWN=a"); calls != "sudo" {
		t.Errorf("without the library, the calls are %q, want sudo", calls)
	}
	if err := os.Mkdir(library, 0o700); err != nil {
		t.Fatal(err)
	}
	if calls := c.run("packages "+library+":a", "KNOWN=a"); calls != "" {
		t.Errorf("with the library, the calls are %q, want none", calls)
	}
}
