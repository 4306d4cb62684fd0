package story

import (
	"bufio"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
)

// A relay serves, and stops when asked, whatever becomes of the reader of its log.
func TestRelayOutlivesItsLogReader(t *testing.T) {
	for _, reader := range []string{"stalls", "exits"} {
		t.Run(reader, func(t *testing.T) {
			t.Parallel()
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			addresses, err := child.FreeAddresses(1)
			check(err)
			relay := relayCommand(t, "-dev", "-plain", addresses[0], "-admin", "off", "-set", "log.requests=1")
			unread, stderr, err := os.Pipe()
			check(err)
			defer unread.Close()
			defer stderr.Close()
			relay.Stderr = stderr
			stdin, err := relay.StdinPipe()
			check(err)
			stdout, err := relay.StdoutPipe()
			check(err)
			check(relay.Start())
			defer relay.Process.Kill()
			defer time.AfterFunc(3*time.Minute, func() { relay.Process.Kill() }).Stop()
			_, err = bufio.NewReader(stdout).ReadString('\n')
			check(err)
			if reader == "exits" {
				unread.Close()
			}

			for range 1000 { // their lines fill a pipe several times
				res, err := http.Post("http://"+addresses[0]+"/events/scores", "text/plain", strings.NewReader("1:0"))
				check(err)
				res.Body.Close()
				if res.StatusCode != http.StatusCreated {
					t.Fatalf("a publish got %s, want 201", res.Status)
				}
			}
			stdin.Close()
			check(relay.Wait())
		})
	}
}
