package story

import (
	"cmp"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"freshet/cmd/freshet/child"
)

// A natsServer is a NATS server with a stream named GAMES. Its data outlive it, but not the test.
type natsServer struct {
	t       testing.TB
	address string
	args    []string
	process *exec.Cmd
	js      jetstream.JetStream // of a client
}

func startNATS(t testing.TB) *natsServer {
	t.Helper()
	if testing.Short() {
		t.Skip("runs another program")
	}
	if _, err := exec.LookPath("nats-server"); err != nil {
		t.Skip("nats-server is not installed; make tools does that")
	}
	at, err := child.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	host, port, _ := strings.Cut(at[0], ":")
	s := &natsServer{t: t, address: at[0], args: []string{"-a", host, "-p", port, "-js", "-sd", t.TempDir()}}
	s.start()
	t.Cleanup(s.kill)
	if _, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "GAMES", Subjects: []string{"games.>"}}); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *natsServer) start() {
	s.t.Helper()
	s.process = exec.Command("nats-server", s.args...)
	if err := s.process.Start(); err != nil {
		s.t.Fatal(err)
	}
	eventually(s.t, "NATS answers", func() (string, bool) {
		conn, err := nats.Connect("nats://" + s.address)
		if err != nil {
			return err.Error(), false
		}
		if s.js, err = jetstream.New(conn); err == nil {
			_, err = s.js.AccountInfo(s.t.Context())
		}
		if err != nil {
			conn.Close()
		}
		return fmt.Sprint(err), err == nil
	})
}

func (s *natsServer) kill() {
	s.js.Conn().Close()
	_ = s.process.Process.Kill() // it may have ended
	_ = s.process.Wait()
}

// publish publishes "record 1", "record 2" and so on, which have these numbers in the stream, to topics in turn.
func (s *natsServer) publish(from, to, topics int) error {
	for n := from; n <= to; n++ {
		if _, err := s.js.PublishAsync(fmt.Sprint("games.", n%topics), fmt.Append(nil, "record ", n), jetstream.WithStallWait(patience)); err != nil {
			return err
		}
	}
	select {
	case <-s.js.PublishAsyncComplete():
		return nil
	case <-time.After(patience):
		return errors.New("records are not acknowledged")
	}
}

// A gamesStage is a cluster that reads the stream GAMES, with a subscriber of each topic.
type gamesStage struct {
	t        *testing.T
	server   *natsServer
	relays   []*chaosRelay
	watchers []*watcher // of games/0, games/1 and so on
}

func newGamesStage(t *testing.T, topics, events int, set ...func(*watcher)) *gamesStage {
	t.Helper()
	s := &gamesStage{t: t, server: startNATS(t)}
	at, err := child.FreeAddresses(4 * 3)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		r := newChaosRelay(t, fmt.Sprint("r", i+1), [4]string(at[4*i:]), []string{at[2], at[6], at[10]})
		r.args = append(r.args, "-feed", "nats://"+s.server.address+"/GAMES=games/", "-set", fmt.Sprint("topics.events=", events))
		s.relays = append(s.relays, r)
	}
	startAll(t, s.relays)
	s.reader(nil)
	for i := range topics {
		s.watchers = append(s.watchers, watch(t, fmt.Sprint("w", i), fmt.Sprint("games/", i), manners[i%len(manners)], func() string {
			for k := range s.relays {
				if r := s.relays[(i+k)%len(s.relays)]; r.up.Load() {
					return r.url
				}
			}
			return s.relays[0].url
		}, set...))
	}
	for _, w := range s.watchers {
		w.awaitLive()
	}
	return s
}

// reader waits until one relay reads the stream, and returns it.
func (s *gamesStage) reader(but *chaosRelay) (found *chaosRelay) {
	s.t.Helper()
	eventually(s.t, "one relay reads the stream", func() (string, bool) {
		readers := 0
		for _, r := range s.relays {
			if r != but && r.up.Load() && r.count("freshet_origin_open_streams") == 1 {
				found = r
				readers++
			}
		}
		return fmt.Sprint(readers, " do"), readers == 1
	})
	return found
}

// A cluster reads 100,000 records of JetStream, and the relay that reads is killed twice. Every subscriber gets each record of
// its topic once, in order, under the id that it has in the stream.
func TestClusterReadsJetStream(t *testing.T) {
	const records, topics = 100_000, 10
	s := newGamesStage(t, topics, records/topics, ofFloodedFeed)
	first := s.reader(nil)
	began := time.Now()
	published := make(chan error, 1)
	go func() { published <- s.server.publish(1, records, topics) }()
	s.watchers[0].awaitEvent("record", records/5)
	if err := first.kill(); err != nil {
		t.Fatal(err)
	}
	second := s.reader(first)
	s.watchers[0].awaitEvent("record", records/2)
	if err := first.start(); err != nil {
		t.Fatal(err)
	}
	first.awaitMembers(len(s.relays))
	if err := second.kill(); err != nil {
		t.Fatal(err)
	}
	if err := <-published; err != nil {
		t.Fatal(err)
	}
	for i, w := range s.watchers {
		for part := records / 10; part <= records; part += records / 10 { // a busy machine may take long for all
			w.awaitEvent("record", part-(topics-i)%topics)
		}
		w.leave()
		for k, d := range w.got {
			if want := cmp.Or(i, topics) + k*topics; d.number != want || !strings.HasPrefix(d.id, fmt.Sprint(want, "@")) {
				t.Errorf("%s got record %d as %s, want %d", w.name, d.number, d.id, want)
				break
			}
		}
		if len(w.got) != records/topics || len(w.gaps) > 0 {
			t.Errorf("%s: %s", w.name, w)
		}
	}
	t.Logf("%d records in %v", records, time.Since(began))
}

// All relays and NATS are killed at once, and come back. Subscribers miss nothing: the relays read again what the stream has.
func TestJetStreamOutlivesTheCluster(t *testing.T) {
	const topics = 3
	s := newGamesStage(t, topics, 1000)
	publish := func(from, to int) {
		t.Helper()
		if err := s.server.publish(from, to, topics); err != nil {
			t.Fatal(err)
		}
	}
	publish(1, 300)
	for i, w := range s.watchers {
		w.awaitEvent("record", 300-(topics-i)%topics)
	}
	for _, r := range s.relays {
		if err := r.kill(); err != nil {
			t.Fatal(err)
		}
	}
	s.server.kill()
	s.server.start()
	publish(301, 330) // nobody reads them
	startAll(t, s.relays)
	s.reader(nil)
	publish(331, 360)
	for i, w := range s.watchers {
		w.awaitEvent("record", 360-(topics-i)%topics)
		w.leave()
		for k, d := range w.got {
			if want := cmp.Or(i, topics) + k*topics; d.number != want || !strings.HasPrefix(d.id, fmt.Sprint(want, "@")) {
				t.Errorf("%s got record %d as %s, want %d", w.name, d.number, d.id, want)
				break
			}
		}
		if len(w.got) != 360/topics || len(w.gaps) > 0 {
			t.Errorf("%s: %s", w.name, w)
		}
	}
}

// A page that asks for a topic from its start gets all that the stream has of it, though the relay has just started, and goes on with what
// comes. So does whoever comes back to a relay that has forgotten everything.
func TestStartOfJetStream(t *testing.T) {
	t.Parallel()
	const topics = 3
	server := startNATS(t)
	at, err := child.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	url := "http://" + at[0]
	flags := []string{"-dev", "-plain", at[0], "-admin", "127.0.0.1:0", "-feed", "nats://" + server.address + "/GAMES=games/", "-set", "topics.events=150"} // more than come at once, or viewers are lapped
	relay := startProgram(t, flags...)
	records := 0
	publish := func(count int) {
		t.Helper()
		if err := server.publish(records+1, records+count, topics); err != nil {
			t.Fatal(err)
		}
		records += count
	}
	var watchers []*watcher
	for round := range 3 {
		publish(300)
		for i, m := range manners {
			watchers = append(watchers, watch(t, fmt.Sprint("w", round, i), "games/1", m, func() string { return url }, func(w *watcher) { w.from = "start" }))
		}
		publish(30)
		for _, w := range watchers {
			w.awaitEvent("record", records-2)
		}
		if err := relay.Kill(); err != nil {
			t.Fatal(err)
		}
		publish(30)
		relay = startProgram(t, flags...)
	}
	for _, message := range []*nats.Msg{{Subject: "games.over", Data: []byte("record 1")}, {Subject: "games.over", Header: nats.Header{"Freshet-Event": {"freshet.end"}}}} {
		if _, err := server.js.PublishMsg(t.Context(), message); err != nil {
			t.Fatal(err)
		}
	}
	if err := relay.Kill(); err != nil {
		t.Fatal(err)
	}
	startProgram(t, flags...)
	over := watch(t, "over", "games/over", manners[0], func() string { return url }, func(w *watcher) { w.from = "start" })
	over.await("the end", patience, func() bool { return over.end != "" })
	if len(over.got) != 1 || len(over.gaps) > 0 {
		t.Errorf("of a topic that has ended %s", over)
	}
	publish(3)
	for _, w := range watchers {
		w.awaitEvent("record", records-2)
		w.leave()
		if len(w.got) != records/topics || len(w.gaps) > 0 {
			t.Errorf("%s, want %d events", w, records/topics)
		}
		for k, d := range w.got {
			if want := 1 + k*topics; d.number != want {
				t.Errorf("%s got record %d, want %d", w.name, d.number, want)
				break
			}
		}
	}
}
