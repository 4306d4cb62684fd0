package stage

import (
	"os"
	"testing"
)

// AdaptHAProxy is Adapt for the shipped haproxy.cfg. The machine lacks the user and the directory of
// Debian's package, so HAProxy runs as nobody in an empty directory. Only root can arrange that.
func AdaptHAProxy(t testing.TB, oldnew ...string) (path string) {
	t.Helper()
	var user, group, chroot string
	if os.Geteuid() == 0 {
		user, group, chroot = "uid 65534", "gid 65534", "chroot "+t.TempDir()
	}
	privileges := []string{"user haproxy", user, "group haproxy", group, "chroot /var/lib/haproxy", chroot}
	privileges = append(privileges, "uid 65534", user, "gid 65534", group)
	return Adapt(t, "../proxies/haproxy.cfg", append(privileges, oldnew...)...)
}
