package nats

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats.go/jetstream"

	"freshet/origin"
)

// A server of a NATS cluster is killed while a stream is read that all of them have. Each
// record comes once, in order, under an id that does not depend on the server.
func TestServersOfACluster(t *testing.T) {
	t.Parallel()
	servers, urls := startCluster(t, "nats-server", jetstream.LimitsPolicy)

	var l ledger
	moved := make(chan origin.Place, 10_000)
	source := &origin.Source{
		Open: (&Stream{URLs: urls}).Open, Topic: "t", Sink: &l,
		Retry: 10 * time.Millisecond, MaxRetry: 100 * time.Millisecond, Moved: func(p origin.Place) { moved <- p },
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- source.Run(ctx, origin.Place{}) }()
	first := <-moved
	var want []string
	for i := range 500 {
		if i == 200 {
			servers[0].kill()
		}
		data := fmt.Sprint(i)
		eventually(t, func() error { // the others may have to elect a leader
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := servers[1].js.Publish(ctx, "s.a", []byte(data), jetstream.WithMsgID(data))
			return err
		})
		want = append(want, "t "+data)
	}
	l.await(t, len(want))
	stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if diff := gocmp.Diff(want, l.lines); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	servers[0].start()
	for _, s := range servers {
		again := readFrom(t, s, first, len(want))
		if diff := gocmp.Diff(want, again.lines); diff != "" {
			t.Errorf("records at %s (-want +got):\n%s", s.address, diff)
		}
		if diff := gocmp.Diff(l.ids, again.ids); diff != "" {
			t.Errorf("ids at %s (-want +got):\n%s", s.address, diff)
		}
	}
}

// readFrom reads count records from one server. It uses a Source, which reconnects: NATS leaves some
// requests unanswered while a server rejoins its cluster.
func readFrom(t *testing.T, s *server, after origin.Place, count int) *ledger {
	t.Helper()
	var l ledger
	source := &origin.Source{
		Open: (&Stream{URLs: []string{s.url()}}).Open, Topic: "t", Sink: &l,
		Retry: 10 * time.Millisecond, MaxRetry: 100 * time.Millisecond,
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- source.Run(ctx, after) }()
	l.await(t, count)
	stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	return &l
}

func TestReplicatedInterestStream(t *testing.T) {
	t.Parallel()
	servers, _ := startCluster(t, "nats-server-current", jetstream.InterestPolicy)
	r := open(t, servers[0], "")
	servers[0].publish("s.a 1", "s.a 2")
	r.want("s/a 1", "s/a 2")
}

// startCluster starts three servers that all have the stream.
func startCluster(t *testing.T, program string, retention jetstream.RetentionPolicy) (servers []*server, urls []string) {
	var routes []string
	for range 3 {
		s := newProgram(t, program)
		servers, urls = append(servers, s), append(urls, s.url())
		routes = append(routes, "nats://"+strings.Replace(s.address, ":24222", ":24223", 1))
	}
	for i, s := range servers {
		s.args = append(s.args, "-n", fmt.Sprint("n", i), "-cluster_name", "c", "-cluster", routes[i], "-routes", strings.Join(routes, ","))
		s.run()
	}
	for _, s := range servers {
		s.connect()
	}
	eventually(t, func() error {
		_, err := servers[0].js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3, Retention: retention})
		return err
	})
	return servers, urls
}
