package handbook

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"freshet/deploy/internal/stage"
)

// TestSecondDay does what docs/second-day.md says, under traffic, while Prometheus evaluates the shipped
// rules. Nothing on the page may page, and neither may a quiet night. Three faults then must.
func TestSecondDay(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	for _, program := range []string{"curl", "iptables", "prometheus", "promtool"} {
		stage.Program(t, program)
	}
	if !runInside(t) {
		return
	}
	s := newSite(t, 4)
	s.followFirstDay()
	certificate := s.awaitCertificate("relay1")
	page := readPage(t, "second-day.md")
	take, follow := page.take, s.operator.follow

	follow(take("Roll out a change", 1)...)
	monitor := take("Monitor", 3)
	for _, host := range s.names {
		s.on(host, firewall(t, "second-day.md"))
	}
	s.here("mkdir -p /etc/prometheus")
	follow(monitor[:2]...)
	alerts := startPager(t, monitor[2].Text)
	alerts.awaitTargets(3)
	traffic := s.startTraffic()
	step := func(blocks ...stage.Block) {
		t.Helper()
		began := time.Now()
		follow(blocks...)
		typed := time.Now()
		alerts.awaitCalm()
		t.Logf("the commands took %v; a critical alert was pending for %v more", typed.Sub(began).Round(time.Second), time.Since(typed).Round(time.Second))
	}

	step(take("Add a relay", 2)...)
	s.wantCertificate(certificate, "relay4")
	alerts.awaitTargets(4)
	step(take("Remove a relay", 2)...)
	alerts.awaitTargets(3)
	step(take("Rotate the cluster key", 1)...)
	s.wantShutOut("relay3")

	rotation := take("Rotate the publish token", 3)
	step(rotation[0])
	traffic.token.Store(s.operator.run(`printf %s "$token"`))
	step(rotation[1:]...)

	step(take("Upgrade", 2)...)
	s.operator.run(`for host in $hosts; do ssh $host 'test /proc/$(cat /run/freshet.pid)/exe -ef /usr/local/bin/freshet'; done`)
	step(take("Back up", 1)...)
	if strings.Contains(s.operator.run(`tar xzOf $backup/relay1.tar.gz`), "PRIVATE KEY") {
		t.Error("the backup has a private key")
	}
	s.operator.run(`curl -fs -H "Authorization: Bearer $token" -d 'after the backup' $url/events/news`)
	traffic.wantNothingMissed()

	step(take("Restore", 3)...)
	s.wantCertificate(certificate, "relay1", "relay2", "relay4")
	page.wantAllTaken()
	if news := s.operator.run(`curl -fs "$url/events/news?from=oldest&format=json"`); strings.Contains(news, "after the backup") {
		t.Errorf("the backup was not restored: %s", news)
	}
	traffic.awaitGaps()

	t.Log("a quiet night")
	traffic.stop()
	alerts.await("sum(freshet_feed_outages) == 1 and sum(freshet_feed_silent_outages) == 1")
	alerts.wantNobodyPaged()

	t.Log("the origin dies")
	s.origin.server.Close()
	alerts.wantPaged("FreshetFeedDown")

	t.Log("the majority dies")
	const kill = "systemctl kill --signal=KILL freshet"
	s.on("relay1", kill)
	s.on("relay2", kill)
	alerts.await("freshet_cluster_majority_lost == 1")
	alerts.wantPaged("FreshetMajorityLost")

	t.Log("the last relay dies")
	s.on("relay4", kill)
	alerts.wantPaged("FreshetClusterDown")
}

// followFirstDay starts the relays of three-relays.md.
func (s *site) followFirstDay() {
	s.installRelays()
	s.startRelays()
}

// installRelays shortens drain_delay in the file of three-relays.md, since it only adds up over twenty restarts.
func (s *site) installRelays() {
	page := readPage(s.t, "three-relays.md")
	file := page.take("Configure", 1)[0]
	file.Text = strings.ReplaceAll(file.Text, "drain_delay: 5s", "drain_delay: 0s")
	s.operator.follow(file)
	s.operator.follow(page.take("Install", 1)...)
}

// startRelays also adds the feed. It shortens event_timeout, so that a night takes seconds.
func (s *site) startRelays() {
	page := readPage(s.t, "three-relays.md")
	s.operator.follow(page.take("Start", 2)...)
	s.awaitCertificate("relay1", "relay2", "relay3")
	s.operator.follow(page.take("Check HTTP/2, HTTP/3 and the token", 2)...)
	s.addFeed(page, "event_timeout: 5m", "event_timeout: 3s")
	s.origin.score()
	s.origin.score() // 1:0 is also what the operator has published
	s.operator.expect(`$ freshet tail -url $url -from state -n 1 scores
... message {"match":45,"score":"2:0"}
`)
}

// wantShutOut starts a retired relay, which must be refused for its key, and stops it.
func (s *site) wantShutOut(host string) {
	s.on(host, ": > /run/freshet.log; systemctl start freshet >/dev/null 2>&1 &")
	log := ""
	stage.Eventually(s.t, func() bool {
		log = s.on(host, "journalctl -u freshet")
		return strings.Contains(log, "another cluster.key")
	}, func() string { return "a relay with the old key is not refused:\n" + log })
	s.on(host, "systemctl kill --signal=KILL freshet")
}

// traffic is an origin that scores, a backend that publishes 1, 2, 3 and so on, and its viewers.
type traffic struct {
	t         *testing.T
	token     atomic.Value // the backend's
	published atomic.Int64
	audience  audience
	problems  chan error // a viewer leaves at its first gap, or event out of order
	stop      func()
}

func (s *site) startTraffic() *traffic {
	const viewers = 48 // enough gaps at one relay for FreshetViewersMissEvents
	ctx, cancel := context.WithCancel(s.t.Context())
	var clients sync.WaitGroup
	x := &traffic{t: s.t, problems: make(chan error, viewers)}
	x.audience.url, x.audience.viewers = "https://events.example.com/events/numbers", make([]viewer, viewers)
	x.token.Store(s.operator.run(`printf %s "$token"`))
	x.stop = func() {
		cancel()
		clients.Wait()
	}
	s.t.Cleanup(x.stop)
	for i := range viewers {
		clients.Go(func() { x.view(ctx, roundRobinClient(i), &x.audience.viewers[i]) })
	}
	stage.Eventually(s.t, func() bool { return x.audience.here.Load() == viewers }, func() string { return "not all viewers have a stream" })
	clients.Go(func() {
		for backend := roundRobinClient(0); pause(ctx, every); {
			s.origin.score()
			x.publishNext(ctx, backend)
		}
	})
	return x
}

func (x *traffic) view(ctx context.Context, client *http.Client, v *viewer) {
	for wait, id := time.Duration(0), ""; pause(ctx, wait); {
		var err error
		wait, err = x.audience.stream(ctx, client, v, &id)
		if errors.Is(err, errRefused) {
			wait = time.Second
		} else if err != nil {
			x.problems <- err
			return
		}
	}
}

// publishNext makes one attempt. The next call repeats it if it fails.
func (x *traffic) publishNext(ctx context.Context, client *http.Client) {
	number := fmt.Sprint(x.published.Load() + 1)
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, x.audience.url, strings.NewReader(number))
	request.Header.Set("Authorization", "Bearer "+x.token.Load().(string))
	request.Header.Set("Idempotency-Key", number)
	response, err := client.Do(request)
	if err != nil {
		return
	}
	response.Body.Close()
	if response.StatusCode < http.StatusMultipleChoices {
		x.published.Add(1)
	} else if response.StatusCode < http.StatusInternalServerError {
		x.t.Errorf("publish %s got %s", number, response.Status)
	}
}

// wantNothingMissed waits until every viewer has an event that is not published yet, and all before it.
func (x *traffic) wantNothingMissed() {
	x.t.Helper()
	next := x.published.Load() + 2
	for i := range x.audience.viewers {
		v := &x.audience.viewers[i]
		stage.Eventually(x.t, func() bool { return v.seen.Load() >= next || len(x.problems) > 0 },
			func() string { return fmt.Sprintf("viewer %d has %d of %d events", i, v.seen.Load(), next) })
	}
	if len(x.problems) > 0 {
		x.t.Fatalf("%d viewers had trouble; one %v", len(x.problems), <-x.problems)
	}
}

// awaitGaps waits until every viewer has been told of a loss.
func (x *traffic) awaitGaps() {
	x.t.Helper()
	stage.Eventually(x.t, func() bool { return len(x.problems) == cap(x.problems) },
		func() string { return fmt.Sprintf("%d of %d viewers got a gap", len(x.problems), cap(x.problems)) })
	for range cap(x.problems) {
		if err := <-x.problems; !strings.Contains(err.Error(), "freshet.gap") {
			x.t.Errorf("instead of a gap, a viewer %v", err)
		}
	}
}

// roundRobinClient dials the next of the four hosts each time, and skips those that refuse.
func roundRobinClient(first int) *http.Client {
	var turn atomic.Int32
	turn.Store(int32(first))
	dial := func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
		for range 4 {
			conn, err = new(net.Dialer).DialContext(ctx, network, fmt.Sprintf("10.99.%d.2:443", 1+turn.Add(1)%4))
			if err == nil {
				break
			}
		}
		return conn, err
	}
	return &http.Client{Transport: &http.Transport{
		DialContext: dial, DisableCompression: true, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ClientSessionCache: sessions}, //nolint:gosec // it is the test's own
	}}
}

// pause waits, and returns false if ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
