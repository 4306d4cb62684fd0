package proxies

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

// Debian starts HAProxy as root, and only the file that ours replaces makes it drop that. The other
// proxies get their user from a unit or a main configuration, which our files leave in place.
func TestHAProxyDropsRoot(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Setenv("INVOCATION_ID", "1")
	t.Run("under systemd", wantHAProxyWithoutRoot)
	os.Unsetenv("INVOCATION_ID")
	t.Run("elsewhere", wantHAProxyWithoutRoot)
}

func wantHAProxyWithoutRoot(t *testing.T) {
	free, err := child.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	server := startHAProxy(t, free[0], free[1], free[2])
	root := regexp.MustCompile(`(?m)^[UG]id:.*\b0\b`)
	var status []byte
	stage.Eventually(t, func() bool { // it binds its port first
		status, err = os.ReadFile(fmt.Sprintf("/proc/%d/status", server.PID()))
		return err == nil && !root.Match(status)
	}, func() string { return fmt.Sprintf("HAProxy serves as root: %v\n%s", err, status) })
}
