package relay

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
)

// Subscribers whose origin is silent take no place from others, and are served once it answers.
func TestArrivalsWaitWithoutAPlace(t *testing.T) {
	const crowd = 50
	answers := make(chan struct{})
	answer := sync.OnceFunc(func() { close(answers) })
	defer answer() // or the relay would not end after a failure
	u := &puppetUpstream{follow: func(ctx context.Context, _, _ string, opened func()) error {
		select {
		case <-answers:
			opened()
			<-ctx.Done()
		case <-ctx.Done(): // the test has failed
		}
		return nil
	}}
	s := serveRelay(t, Config{Upstream: u, Limits: Limits{AddressShare: 1}}) // all clients have one address, and may be slow to connect
	protocols := s.protocols(t)
	opened := make(chan error)
	for _, p := range protocols {
		for range crowd {
			s.arrive(t, func() {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				req, err := http.NewRequestWithContext(ctx, "GET", p.url+"/events/"+p.name, nil)
				if err == nil {
					var res *http.Response
					if res, err = p.client.Do(req); err == nil && res.StatusCode != http.StatusOK {
						err = errors.New(res.Status)
					}
				}
				opened <- err
			})
		}
	}
	eventually(t, "all wait, and none is in its handler", func() bool {
		here := 0
		for _, t := range s.topics.Busiest(len(protocols)) {
			here += t.Subscribers
		}
		return here == crowd*len(protocols) && s.inHandlers() == 0
	})
	answer()
	for range crowd * len(protocols) {
		if err := <-opened; err != nil {
			t.Error(err)
		}
	}
	eventually(t, "everybody has left", func() bool { return s.admission.subscribers.Taken() == 0 })
}

// A client that goes while it waits is counted out.
func TestArrivalLeavesWithItsClient(t *testing.T) {
	u := &puppetUpstream{follow: func(ctx context.Context, _, _ string, _ func()) error {
		<-ctx.Done()
		return nil
	}}
	s := serveRelay(t, Config{Upstream: u})
	for _, p := range s.protocols(t) {
		ctx, cancel := context.WithCancel(t.Context())
		req, err := http.NewRequestWithContext(ctx, "GET", p.url+"/events/t", nil)
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error)
		go func() {
			_, err := p.client.Do(req)
			done <- err
		}()
		eventually(t, "it waits", func() bool { return s.admission.subscribers.Taken() == 1 })
		cancel()
		<-done
		eventually(t, "it has left over "+p.name, func() bool { return s.admission.subscribers.Taken() == 0 })
	}
}

// lateLogs open a topic when the test says so.
type lateLogs struct {
	*cluster.Node
	asked chan string
}

func (l *lateLogs) Open(topic string) { l.asked <- topic }

// A subscriber whose log has not come to this relay is answered when it has.
func TestArrivalsWaitForTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := &lateLogs{newTestNode(Config{}), make(chan string, 1)}
		r := newTestRelay(t, Config{Logs: logs})
		runNode(t, logs.Node, r)
		s, cancel, done := follow(r, "/events/t")
		defer cancel()
		topic := <-logs.asked
		time.Sleep(time.Second)
		synctest.Wait()
		if got := s.take(); got != "" {
			t.Fatalf("answered with %q", got)
		}
		logs.Node.Open(topic)
		synctest.Wait()
		wantScript(t, []byte(s.take()), "open 0")
		cancel()
		<-done
	})
}
