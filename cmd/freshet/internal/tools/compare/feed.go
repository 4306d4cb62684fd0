//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"time"

	"freshet/cluster/agree"
	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/internal/measure"
)

const (
	feedLane    = 200 // no ticker has it
	latencyRate = 100 // events a second
)

// feedScenarios measure the main job from end to end, beside a publisher at the relay that reads the feed.
func feedScenarios() (list []scenario) {
	for _, distance := range []struct {
		suffix string
		oneWay time.Duration
	}{{"", time.Millisecond}, {"-far", 45 * time.Millisecond}} {
		where := fmt.Sprintf(", three relays %d ms apart each way", distance.oneWay.Milliseconds())
		wide := setup{cluster: true, roundTrip: 2 * distance.oneWay, feed: true}
		keyed := wide
		keyed.settings = keyedRetention
		list = append(list,
			scenario{name: "feed-keyed" + distance.suffix, setup: keyed, run: func(t *trial) {
				feedBesidePublisher(t, 1, tickerKeys, "one keyed topic"+where)
			}},
			scenario{name: "feed-topics" + distance.suffix, setup: wide, run: func(t *trial) {
				feedBesidePublisher(t, t.scaled(2000), 0, commas(t.scaled(2000))+" topics"+where)
			}})
	}
	return list
}

func feedBesidePublisher(t *trial, topics, keys int, label string) {
	f := &feed{trial: t, topics: topics, keys: keys}
	t.server.plain = t.awaitFeedReader()
	t.check(awaitTrue(t.ctx, "a request for the feed", func() bool { return len(t.origin.requests) > 0 }))
	k, published := highestRate(t, topics, keys)
	if t.ctx.Err() != nil {
		return
	}
	posted := latency(k.postSingly(latencyRate), 0.5)
	f.response, f.settled = <-t.origin.requests, t.audience.delivered.Load()
	t.name += "-feed" // for the profiles
	fed := bestRate(t, len(k.lanes), maxTickerP99, f.saturate)
	paced := latency(f.pace(latencyRate), 0.5)

	t.record(metric{label: "Feed, sustained rate: " + label, unit: "events/s"}, fed)
	t.record(metric{label: "A publisher's batches: " + label, unit: "events/s", detail: true}, published)
	t.record(metric{label: "The batches' rate relative to the feed's: " + label, unit: "x", maxValue: 3, detail: true}, published/fed)
	t.record(metric{label: "Feed, median latency at 100 events/s: " + label, unit: "ms"}, paced)
	t.record(metric{label: "That latency relative to a single POST's: " + label, unit: "x", maxValue: 2, detail: true}, paced/posted)
}

// awaitFeedReader waits until the relay that should own the feed reads it, and returns its plain address.
// Another may read it while the cluster forms, and the events that are sent during its move would be missing.
func (t *trial) awaitFeedReader() (plain string) {
	const moveAfter = 2 * time.Minute // so long that relay must have been ready
	t.check(measure.Await(t.ctx, "the feed at its owner", 1, 200*time.Millisecond, moveAfter+stallLimit, func() int64 {
		i := slices.IndexFunc(t.server.adminURLs, t.keepsFeed)
		if i < 0 {
			return 0
		}
		plain = t.server.plains[i]
		return 1
	}))
	return plain
}

// keepsFeed reports whether a relay reads the feed, and is the first in its order.
func (t *trial) keepsFeed(adminURL string) bool {
	var view struct {
		Name    string
		Members []struct{ Name, Region string }
	}
	if admin.Get(t.ctx, adminURL, "/cluster", &view) != nil || len(view.Members) < clusterSize {
		return false
	}
	var members []agree.Member
	for _, m := range view.Members {
		members = append(members, agree.Member{Name: m.Name, Region: m.Region, State: agree.Ready})
	}
	metrics, err := admin.Metrics(t.ctx, adminURL)
	return err == nil && metrics["freshet_feeds_pulled"] == 1 && agree.First("feed:"+feedName, members) == view.Name
}

const feedName = "origin"

// A feedOrigin is an HTTPS server with HTTP/1.1.
type feedOrigin struct {
	setting  string                   // of the relays
	requests chan http.ResponseWriter // the newest; each stays open until the trial ends
}

func startFeedOrigin(ctx context.Context, dir string) (*feedOrigin, error) {
	keys := filepath.Join(dir, "tls.pem")
	certificate, err := tls.LoadX509KeyPair(keys, keys)
	if err != nil {
		return nil, err
	}
	o := &feedOrigin{requests: make(chan http.ResponseWriter, 1)}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.(http.Flusher).Flush()
		select {
		case <-o.requests: // the feed has moved while the cluster formed
		default:
		}
		select {
		case o.requests <- w:
		case <-ctx.Done():
		}
		<-ctx.Done()
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	server.StartTLS()
	context.AfterFunc(ctx, server.Close)
	_, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	o.setting = fmt.Sprintf(`feeds=[{name: %s, url: "https://localhost:%s/", prefix: t/, ca: %q, idle_timeout: 10m}]`, feedName, port, keys)
	return o, nil
}

// A feed goes round all topics or keys, and flushes each event.
type feed struct {
	*trial
	topics, keys int
	response     http.ResponseWriter
	sent         int
	settled      int64 // deliveries before its first event
	event        []byte
}

func (f *feed) send(due time.Time) error {
	f.event = fmt.Appendf(f.event[:0], "id: %d\ntopic: t/%d\n", f.sent+1, f.sent%f.topics)
	if f.keys > 0 {
		f.event = fmt.Appendf(f.event, "key: k%d\n", f.sent%f.keys)
	}
	f.event = append(appendEvent(append(f.event, "data: "...), feedLane, f.sent/f.topics+1, due), "\n\n"...)
	f.sent++
	if _, err := f.response.Write(f.event); err != nil {
		return fmt.Errorf("feed: %w", err)
	}
	return http.NewResponseController(f.response).Flush()
}

// await waits until the viewers lack at most so many events.
func (f *feed) await(lacking int) error {
	want := f.settled + int64(f.sent-lacking)
	return measure.Await(f.ctx, "deliveries", want, time.Millisecond, stallLimit, f.audience.delivered.Load)
}

// saturate keeps as many events on their way as a ticker with so many lanes. It returns the events per
// second, up to the last delivery.
func (f *feed) saturate(lanes int, duration time.Duration) (float64, []delivery) {
	began, batch := time.Now(), f.scaled(tickerBatch)
	for isOver := false; !isOver; isOver = time.Since(began) >= duration || f.ctx.Err() != nil {
		f.check(f.await((lanes - 1) * batch))
		for range batch {
			f.check(f.send(time.Now()))
		}
	}
	f.check(f.await(0))
	got := f.audience.takeDeliveries()
	return float64(len(got)) / time.Since(began).Seconds(), got
}

func (f *feed) pace(perSecond int) []delivery {
	f.check(measure.AtRate(f.ctx, float64(perSecond), f.events(perSecond), func(time.Time) error { return f.send(time.Now()) }))
	f.check(f.await(0))
	return f.audience.takeDeliveries()
}
