package story

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/feeds"
	"freshet/origin"
)

// The network pauses for longer than QUIC's idle timeout. The programs reconnect, and no event is
// lost or repeated. If only the relay's packets are lost, it commits events whose publishers must send them again.
//
//	SDK, publish -h3 ──► path ──► relay ──► path ──► tail -h3, and a second relay's feed
func TestStoryHTTP3ClientsSurviveAPause(t *testing.T) {
	t.Parallel()
	for name, isOneWay := range map[string]bool{"all packets are lost": false, "the relay's packets are lost": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startPauseStage(t, isOneWay)
			s.publish()
			s.awaitEvents()
			before := s.relay.metric(t, "freshet_relay_http3_connections_total")

			s.path.isPaused.Store(true)
			s.publish()
			time.Sleep(10 * time.Second) // the fault itself; it lasts longer while the relay still hears its clients
			eventually(t, "the relay has closed the streams", func() (string, bool) {
				n := s.relay.metric(t, "freshet_relay_http3_subscribers")
				return fmt.Sprint(n, " subscribers"), n == 0
			})
			s.path.isPaused.Store(false)
			s.awaitEvents()
			s.publish()
			s.awaitEvents()

			if n := s.relay.metric(t, "freshet_relay_http3_connections_total") - before; n < 4 {
				t.Errorf("%v new connections, want one for each of the four clients", n)
			}
			s.closePublishers()
		})
	}
}

// A pausingSocket drops packets while it is paused.
type pausingSocket struct {
	net.PacketConn
	isOneWay bool // the clients' packets always pass
	isPaused atomic.Bool
}

func (s *pausingSocket) ReadFrom(packet []byte) (int, net.Addr, error) {
	for {
		n, client, err := s.PacketConn.ReadFrom(packet)
		passes := s.isOneWay || !s.isPaused.Load()
		if err != nil || passes {
			return n, client, err
		}
	}
}

func (s *pausingSocket) WriteTo(packet []byte, client net.Addr) (int, error) {
	if s.isPaused.Load() {
		return len(packet), nil
	}
	return s.PacketConn.WriteTo(packet, client)
}

// A pauseStage is a relay and its clients, which reach it over a pausingSocket.
type pauseStage struct {
	t         *testing.T
	relay     *program
	path      *pausingSocket
	direct    *origin.Publisher // does not use the path, so the readers have something to miss
	stream    *origin.Stream
	command   *runningClient // freshet publish
	readers   map[string]*runningClient
	published []string // the numbers that each publisher has sent
}

func startPauseStage(t *testing.T, isOneWay bool) *pauseStage {
	home := t.TempDir()
	cmd := relayCommand(t, "-dev", "-self-signed", "-public", "127.0.0.1:0", "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0",
		"-set", "drain=100ms")
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+home)
	s := &pauseStage{t: t, relay: startCommand(t, cmd)}

	listener, packets, err := child.Listen()
	if err != nil {
		t.Fatal(err)
	}
	listener.Close() // there is no falling back to TCP
	s.path = &pausingSocket{PacketConn: packets, isOneWay: isOneWay}
	forwardPackets(t, s.path, func() string { return strings.TrimPrefix(s.relay.URL("public"), "https://") })
	url := "https://" + packets.LocalAddr().String()

	file := filepath.Join(home, "feed.yaml")
	certificate := filepath.Join(home, "freshet", "self-signed.pem")
	feed := fmt.Appendf(nil, "feeds: [{url: %s/events/a, topic: a, http3: true, ca: %q}]\n", url, certificate)
	if err := os.WriteFile(file, feed, 0o600); err != nil {
		t.Fatal(err)
	}
	second := startRelay(t, "-config", file, "-plain", "127.0.0.1:0")
	s.readers = map[string]*runningClient{
		"tail -h3": startClientCommand(t, "tail", "-h3", "-insecure", "-url", url, "a"),
		"the feed": startClientCommand(t, "tail", "-from", "oldest", "-url", second.URL("plain"), "a"),
	}
	eventually(t, "both readers are connected", func() (string, bool) {
		n := s.relay.metric(t, "freshet_relay_http3_subscribers")
		return fmt.Sprint(n, " subscribers"), n == 2
	})

	client := feeds.HTTP3Client(&tls.Config{InsecureSkipVerify: true})
	t.Cleanup(client.CloseIdleConnections)
	s.stream = (&origin.Publisher{Relays: []string{url}, Client: client}).Stream("a")
	s.command = startClientCommand(t, "publish", "-h3", "-insecure", "-url", url, "-patience", "2m", "-event", "command", "a")
	s.direct = newPublisher(t, s.relay.URL("plain"))
	return s
}

// publish has each publisher send the next three numbers. An event's type names its publisher.
func (s *pauseStage) publish() {
	s.t.Helper()
	for range 3 {
		number := fmt.Sprint(len(s.published))
		s.published = append(s.published, number)
		if _, err := s.direct.Publish(s.t.Context(), "a", origin.Event{Type: "direct", Data: []byte(number)}); err != nil {
			s.t.Fatal(err)
		}
		if _, err := s.stream.Send(s.t.Context(), origin.Event{Type: "stream", Data: []byte(number)}); err != nil {
			s.t.Fatal(err)
		}
		if _, err := fmt.Fprintln(s.command.input, number); err != nil {
			s.t.Fatalf("freshet publish: %v\n%s", err, s.command.output)
		}
	}
}

// awaitEvents waits until each reader has exactly the numbers of each publisher.
func (s *pauseStage) awaitEvents() {
	s.t.Helper()
	for name, reader := range s.readers {
		for _, publisher := range []string{"direct", "stream", "command"} {
			eventually(s.t, fmt.Sprintf("%s has %v from %s", name, s.published, publisher), func() (string, bool) {
				output := reader.output.String()
				var got []string
				for line := range strings.Lines(output) {
					if _, number, ok := strings.Cut(line, "\t"+publisher+"\t"); ok {
						got = append(got, strings.TrimSpace(number))
					}
				}
				return output + "freshet publish said:\n" + s.command.output.String(), slices.Equal(got, s.published)
			})
		}
	}
}

// closePublishers expects both publishers to report that all was committed.
func (s *pauseStage) closePublishers() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	if err := s.stream.Close(ctx); err != nil {
		s.t.Errorf("closing the stream: %v", err)
	}
	s.command.input.Close()
	if err := s.command.Wait(); err != nil {
		s.t.Errorf("freshet publish: %v\n%s", err, s.command.output)
	}
}

// A runningClient is a freshet command that runs until the test ends.
type runningClient struct {
	*exec.Cmd
	input  io.WriteCloser
	output *child.Transcript // standard output and error
}

func startClientCommand(t *testing.T, args ...string) *runningClient {
	t.Helper()
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	c := &runningClient{Cmd: exec.CommandContext(t.Context(), path, args...), output: child.NewTranscript()}
	c.Stdout, c.Stderr = c.output, c.output
	c.input, err = c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Wait() }) // the end of the test kills it
	return c
}
