package story

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/cluster/faultnet"
	"freshet/cluster/rest"
	"freshet/cmd/freshet/child"
	"freshet/relay"
	"freshet/relay/access"
)

// TestChaosVirtual is TestChaosPartitioned in virtual time: half an hour of it takes a minute or two. The relays have no event loops,
// listeners and feeds of their own there, and one that is paused is one that hears nothing.
func TestChaosVirtual(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // what is under way in gossip ends
		network := faultnet.New()
		names := []string{"r1", "r2", "r3", "r4"}
		var relays []*chaosRelay
		for _, name := range names {
			relays = append(relays, newVirtualRelay(t, network, name, names))
		}
		c := newChaos(t, relays)
		c.dial = network.Host("clients").Dial
		c.partition = func(from, to []*chaosRelay) {
			network.Cut(strings.Fields(namesOf(from)), strings.Fields(namesOf(to)))
		}
		c.heal = network.Heal
		c.run(partitioned, killed, cutOff, stopped, left)
	})
}

// A virtualRelay is an execution in this process.
type virtualRelay struct {
	network *faultnet.Network
	name    string
	node    *cluster.Node
	ended   chan struct{}
	leave   context.CancelFunc
	die     context.CancelFunc
}

func newVirtualRelay(t *testing.T, network *faultnet.Network, name string, join []string) *chaosRelay {
	r := &chaosRelay{adminView: adminView{t: t, name: name, url: "http://" + name + ":8080"}, output: child.NewTranscript()}
	r.launch = func() (execution, error) {
		v := &virtualRelay{network: network, name: name, ended: make(chan struct{})}
		r.read = v.read
		return v, v.start(t, join, r.output)
	}
	t.Cleanup(r.end)
	return r
}

// start returns when the relay is ready.
func (v *virtualRelay) start(t *testing.T, join []string, warnings io.Writer) error {
	host := v.network.Host(v.name)
	log := slog.New(slog.NewTextHandler(warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if dir := os.Getenv("CHAOS_LOG"); dir != "" {
		file, err := newLogFile(dir, t, v.name)
		if err != nil {
			return err
		}
		log = slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	const events, bytes, age = 4096, 1 << 20, time.Hour
	n := cluster.New(v.name, nil)
	n.LogHandlers, n.Log, n.Network = map[string]func(string, []agree.Entry){}, log, host
	registry := prometheus.NewRegistry()
	n.Metrics = registry
	n.Gossip, n.Links, n.Join, n.Keys = ":7946", ":7947", join, [][]byte{[]byte(strings.Repeat("k", 32))}
	n.Limits, n.Topics, n.PublishKeys = agree.Limits{Events: events, Bytes: bytes, Age: age}, 1000, 200_000
	r, err := relay.New(relay.Config{
		Logs: n, Log: log, Metrics: registry, Access: access.Config{Publishers: []access.Publisher{{Token: chaosToken}}},
		Topics: relay.Topics{Events: events, Bytes: bytes, Age: age}, Limits: relay.Limits{AddressShare: 1},
		Retry: 50 * time.Millisecond, Drain: time.Second,
	})
	if err != nil {
		return err
	}
	n.Rings, v.node = r.Topics(), n
	listener, err := host.Listen(context.Background(), "tcp", ":8080")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: r.Handler(), Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)

	living, die := context.WithCancel(context.Background())
	serving, leave := context.WithCancel(living)
	v.die, v.leave = die, leave
	member := make(chan error, 1)
	go func() { member <- n.Run(living) }()
	go server.Serve(listener)
	go func() {
		defer close(v.ended)
		if err := r.Run(serving); err != nil {
			t.Errorf("%s: %v", v.name, err)
		}
		if living.Err() == nil {
			within, cancel := context.WithTimeout(living, 2*time.Second)
			_ = n.Drain(within) // the others take over what is left
			cancel()
		}
		die()
		server.Close()
		if err := <-member; err != nil {
			t.Errorf("%s: %v", v.name, err)
		}
	}()
	<-n.Joined()
	expectRest(t, func() (map[string]float64, error) {
		if living.Err() != nil {
			return nil, nil
		}
		return rest.Sums(registry)
	})
	return nil
}

// read answers as the admin listener does.
func (v *virtualRelay) read(path string, answer any) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var err error
	switch answer := answer.(type) {
	case *cluster.Status:
		*answer, err = v.node.Status(ctx)
	case *cluster.TopicStatus:
		var known bool
		*answer, known, err = v.node.Topic(ctx, strings.TrimPrefix(path, "/cluster/topics/"))
		return known && err == nil
	default:
		err = errors.ErrUnsupported
	}
	return err == nil
}

func (v *virtualRelay) Signal(os.Signal) error { v.leave(); return nil }
func (v *virtualRelay) Ended() <-chan struct{} { return v.ended }
func (v *virtualRelay) Wait() error            { <-v.ended; return nil }
func (v *virtualRelay) Pause() error           { v.network.Pause(v.name); return nil }
func (v *virtualRelay) Resume() error          { v.network.Resume(v.name); return nil }

func (v *virtualRelay) Kill() error {
	v.network.Kill(v.name)
	v.die()
	return v.Wait()
}
