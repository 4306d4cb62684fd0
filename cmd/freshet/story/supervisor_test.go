package story

import (
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// A relay tells systemd when it is ready, and when it stops how long that may take, so that nobody has to say it twice.
func TestSupervisorIsTold(t *testing.T) {
	t.Parallel()
	at := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: at, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	hear := func(want string) {
		t.Helper()
		buffer := make([]byte, 1024)
		socket.SetReadDeadline(time.Now().Add(patience))
		n, err := socket.Read(buffer)
		if got := string(buffer[:n]); err != nil || got != want {
			t.Errorf("the relay says %q (%v), want %q", got, err, want)
		}
	}
	cmd := relayCommand(t, "-dev", "-plain", "127.0.0.1:0", "-admin", "off", "-set", "drain=2m", "-set", "drain_delay=1ms")
	cmd.Env = []string{"NOTIFY_SOCKET=" + at}
	relay := startCommand(t, cmd)
	hear("READY=1")
	if err := relay.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	hear("STOPPING=1\nEXTEND_TIMEOUT_USEC=155001000")
}
