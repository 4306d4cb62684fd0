package nats

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"freshet/origin"
)

// onEachServer runs a test on the distribution's server and on a current one.
func onEachServer(t *testing.T, config string, test func(*testing.T, *server)) {
	t.Parallel()
	for _, program := range []string{"nats-server", currentServer} {
		t.Run(program, func(t *testing.T) { test(t, startProgram(t, program, config)) })
	}
}

// currentServer is built from the server's Go module by make tools.
const currentServer = "nats-server-current"

func startProgram(t *testing.T, program, config string) *server {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "conf")
	if err := os.WriteFile(path, []byte("server_name: test\n"+config), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newProgram(t, program, "-c", path)
	s.start()
	return s
}

func (s *server) consumers() int {
	info, err := s.stream.Info(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return info.State.Consumers
}

func wantHistory(t *testing.T, stream *Stream, topic string, limit int, want string) {
	t.Helper()
	past, err := stream.Read(t.Context(), topic, origin.Range{Events: limit, Bytes: 1 << 20})
	var got []string
	for _, e := range past.Events {
		got = append(got, string(e.Data))
	}
	if err != nil || strings.Join(got, ",") != want {
		t.Errorf("the history of %s is %q, %v, want %s", topic, got, err, want)
	}
}

func TestConsumersAreDeleted(t *testing.T) {
	onEachServer(t, "", func(t *testing.T, s *server) {
		s.create(jetstream.StreamConfig{MaxConsumers: 1})
		s.publish("s.a 1", "s.a 2", "s.a 3")
		stream := &Stream{URLs: []string{s.url()}}
		wantHistory(t, stream, "s/a", 10, "1,2,3")
		wantHistory(t, stream, "s/a", 2, "2,3")
		wantHistory(t, stream, "s/none", 2, "")
		open(t, s, "2@1").reader.Close() // a place of another stream is looked up by time
		if n := s.consumers(); n != 0 {
			t.Errorf("%d consumers are left", n)
		}
	})
}

func TestConsumersAreBoundedWithoutDeleting(t *testing.T) {
	const config = `no_auth_user: test
		authorization { users: [{user: test, password: test},
			{user: relay, password: secret, permissions: {publish: {deny: "$JS.API.CONSUMER.DELETE.>"}}}] }`
	onEachServer(t, config, func(t *testing.T, s *server) {
		s.create(jetstream.StreamConfig{MaxConsumers: 8})
		s.publish("s.a 1")
		var log strings.Builder
		stream := &Stream{URLs: []string{s.url()}, User: "relay", Password: "secret", Log: slog.New(slog.NewTextHandler(&log, nil))}
		for range 8 {
			wantHistory(t, stream, "s/a", 10, "1")
			if n := s.consumers(); n == 8 {
				t.Error("no consumer is left for other programs")
			}
		}
		if strings.Count(log.String(), "CONSUMER.DELETE.S") != 1 {
			t.Errorf("want one warning that names the permission:\n%s", &log)
		}
	})
}

func TestServerLimitsAndRealNames(t *testing.T) {
	onEachServer(t, "jetstream { limits { max_request_batch: 2, max_ack_pending: 5 } }", func(t *testing.T, s *server) {
		var config jetstream.StreamConfig
		if s.program == currentServer {
			config.ConsumerLimits = jetstream.StreamConsumerLimits{InactiveThreshold: 5 * time.Second, MaxAckPending: 3}
		}
		s.create(config)
		r := open(t, s, "")
		for _, name := range []string{"^GSPC", "BTC:USD", "EURUSD=X", "user@x", "auth0|123", "$a+b&c!", "münchen", "a~2F"} {
			for i := range 5 {
				s.publish(fmt.Sprintf("s.%s %d", name, i))
				r.want(fmt.Sprintf("s/%s %d", name, i))
			}
			wantHistory(t, &Stream{URLs: []string{s.url()}}, "s/"+name, 10, "0,1,2,3,4")
		}
	})
}

func TestDeleteMarkersAreSkipped(t *testing.T) {
	s := startProgram(t, currentServer, "")
	s.create(jetstream.StreamConfig{AllowMsgTTL: true, SubjectDeleteMarkerTTL: time.Second})
	r := open(t, s, "")
	s.publish("s.a Nats-TTL:1s 1")
	r.want("s/a 1")
	if events, err := r.reader.Next(t.Context()); len(events) > 0 || err != nil || !strings.HasPrefix(r.reader.Place(), "2@") {
		t.Errorf("the marker gave %v, %v and the place %s", events, err, r.reader.Place())
	}
	s.publish("s.a 2")
	r.want("s/a 2")
	wantHistory(t, &Stream{URLs: []string{s.url()}}, "s/a", 10, "2")
}

func TestUnsuitableStreamsAreNamed(t *testing.T) {
	onEachServer(t, "", func(t *testing.T, s *server) {
		s.create(jetstream.StreamConfig{Retention: jetstream.InterestPolicy})
		if _, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S", FilterSubject: "s.a"}}); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]string{"S": "interest retention", "M": "filtered mirror"} {
			var log strings.Builder
			stream := &Stream{URLs: []string{"nats://" + s.address + "/" + name}, Log: slog.New(slog.NewTextHandler(&log, nil))}
			for range 2 {
				r, err := stream.Open(t.Context(), "")
				if err != nil {
					t.Fatal(err)
				}
				r.Close()
			}
			if strings.Count(log.String(), want) != 1 {
				t.Errorf("want one warning of %s:\n%s", want, &log)
			}
		}
	})
}

// The server's status messages queue up beside the records, and must not displace any.
func TestSlowReaderMissesNothing(t *testing.T) {
	onEachServer(t, "jetstream { limits { max_request_batch: 2 } }", func(t *testing.T, s *server) {
		s.create(jetstream.StreamConfig{})
		r := open(t, s, "")
		s.publish("s.a 1")
		r.want("s/a 1")
		eventually(t, func() error {
			if queued, _, _ := r.reader.(*reader).consumer.messages.inbox.Pending(); queued < 2 {
				return fmt.Errorf("%d heartbeats are queued, want 2", queued)
			}
			return nil
		})
		s.publish("s.a 2", "s.a 3", "s.a 4")
		r.want("s/a 2", "s/a 3", "s/a 4")
	})
}

// Requests end at their count and at their bytes.
func TestBacklogOfManyRequests(t *testing.T) {
	onEachServer(t, "", func(t *testing.T, s *server) {
		s.create(jetstream.StreamConfig{})
		r := open(t, s, "")
		var want []string
		for i := range 4 * prefetchRecords {
			data := fmt.Sprint(i)
			if i/100 == 20 {
				data += strings.Repeat("x", prefetchBytes/30)
			}
			s.publish("s.a " + data)
			want = append(want, "s/a "+data)
		}
		r.want(want...)
	})
}
