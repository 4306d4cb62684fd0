package monitoring

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

// healthy is the job of relays that have no fault, and all that a dashboard can show.
const healthy = "freshet"

// A fault is what is wrong with the relays of a job, and the alerts that must tell of it.
type fault struct {
	job    string
	alerts []string
	make   func(s *scene) (admins []string)
}

var allFaults = []fault{
	{"freshet-dead", []string{"FreshetRelayNotReady", "FreshetClusterDown"}, func(s *scene) []string {
		relay := s.relay()
		_ = relay.Kill()
		return []string{relay.URL("admin")}
	}},
	{"freshet-crashing", []string{"FreshetRelayKeepsRestarting"}, func(s *scene) []string {
		free, err := child.FreeAddresses(1)
		if err != nil {
			s.t.Fatal(err)
		}
		program := stage.Program(s.t, "freshet")
		s.every(time.Second, func() {
			life, cancel := context.WithTimeout(s.ctx, 3*time.Second)
			defer cancel()
			relay := exec.CommandContext(life, program, "run", "-until-stdin-ends", "-plain", "127.0.0.1:0", "-admin", free[0])
			_, _ = relay.StdinPipe() // fails only without file descriptors, as Run then does
			_ = relay.Run()          // it is killed
		})
		return free
	}},
	{"freshet-minority", []string{"FreshetMajorityLost"}, func(s *scene) []string {
		last := s.member("last", "")
		others := []*child.Process{ // without expect, a slow one would be ready before it has met the others
			s.member("second", last.URL("gossip"), "-set", "cluster.expect=2"),
			s.member("third", last.URL("gossip"), "-set", "cluster.expect=3"),
		}
		for _, relay := range others {
			_ = relay.Kill()
		}
		return []string{last.URL("admin")} // the others have left service discovery
	}},
	{"freshet-full", []string{"FreshetViewersTurnedAway", "FreshetNearlyFull"}, func(s *scene) []string {
		relay := s.relay("-set", "limits.subscribers=1", "-set", "limits.address_share=1")
		s.view(relay, "live", "")
		s.every(100*time.Millisecond, func() { s.get(relay.URL("plain")+"/events/live", "") })
		return []string{relay.URL("admin")}
	}},
	{"freshet-stadium", []string{"FreshetAddressOverQuota"}, func(s *scene) []string {
		relay := s.relay("-set", "limits.subscribers=10")
		s.view(relay, "live", "")
		s.every(100*time.Millisecond, func() { s.get(relay.URL("plain")+"/events/live", "") })
		return []string{relay.URL("admin")}
	}},
	{"freshet-short", []string{"FreshetViewersMissEvents"}, func(s *scene) []string {
		relay := s.relay("-set", "topics.events=1")
		s.every(100*time.Millisecond, func() {
			s.publish(relay, "short")
			s.get(relay.URL("plain")+"/events/short", "long-gone")
		})
		return []string{relay.URL("admin")}
	}},
	{"freshet-ownerless", []string{"FreshetPublishingFails", "FreshetRelayNotReady"}, func(s *scene) []string {
		edge := s.member("edge", "", "-set", "cluster.role=edge") // one that had met a hub would stay ready
		s.every(100*time.Millisecond, func() { s.publish(edge, "lost") })
		return []string{edge.URL("admin")}
	}},
	{"freshet-late", []string{"FreshetEventsLate"}, func(s *scene) []string {
		owner := s.member("owner", "")
		standby := s.member("standby", owner.URL("gossip"))
		topic := s.topicOf(owner, "owner")
		s.every(2*time.Second, func() { // the standby hangs, but not for so long that it is taken for dead
			_ = standby.Signal(syscall.SIGSTOP)
			s.clients.Go(func() { s.publish(owner, topic) })
			time.Sleep(700 * time.Millisecond)
			_ = standby.Signal(syscall.SIGCONT)
		})
		return []string{owner.URL("admin")}
	}},
	{"freshet-feedless", []string{"FreshetFeedDown", "FreshetFeedSilent"}, func(s *scene) []string {
		return []string{s.relay("-feed", "http://127.0.0.1:1/none=none").URL("admin")}
	}},
	{"freshet-unreadable", []string{"FreshetFeedUnreadable"}, func(s *scene) []string {
		origin := s.relay().URL("plain")
		wrong := s.member("r1", "", "-feed", origin+"/none=scores") // r1 ranks first for this feed
		s.member("r0", wrong.URL("gossip"), "-feed", origin+"/events/scores=scores")
		return []string{wrong.URL("admin")}
	}},
	{"freshet-abandoned", []string{"FreshetTopicsQuiet"}, func(s *scene) []string {
		relay := s.relay("-set", "topics.rules=[{match: scores, event_timeout: 1s}]")
		s.publish(relay, "scores")
		s.view(relay, "scores", "")
		return []string{relay.URL("admin")}
	}},
	{"freshet-divided", []string{"FreshetClusterDivided"}, func(s *scene) []string {
		return []string{s.member("one", "").URL("admin"), s.member("other", "").URL("admin")}
	}},
	{"freshet-alone", []string{"FreshetTopicsAtRisk"}, func(s *scene) []string {
		relay := s.member("alone", "")
		s.publish(relay, "once")
		return []string{relay.URL("admin")}
	}},
	{"freshet-thrashing", []string{"FreshetTakeoversRepeat"}, func(s *scene) []string {
		relay := s.member("thrashing", "", "-set", "limits.topics=1")
		s.every(100*time.Millisecond, func() { // each displaces the other
			s.publish(relay, "one")
			s.publish(relay, "other")
		})
		return []string{relay.URL("admin")}
	}},
	{"freshet-forgetful", []string{"FreshetHistoryNotWritten"}, func(s *scene) []string {
		return []string{s.relay("-set", "history.dir=/sys/freshet").URL("admin")} // where not even root may write
	}},
	{"freshet-partial", []string{"FreshetStateLosesKeys", "FreshetTopicsPartial"}, func(s *scene) []string {
		relay := s.relay("-set", "topics.keys=1")
		s.every(200*time.Millisecond, func() {
			s.publish(relay, "quotes?key=a")
			s.publish(relay, "quotes?key=b")
		})
		return []string{relay.URL("admin")}
	}},
	{"freshet-dimmed", []string{"FreshetTopicsPartial"}, func(s *scene) []string {
		var connections atomic.Int32
		origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			n := connections.Add(1)
			w.Header().Set("Content-Type", "text/event-stream")
			fmt.Fprintf(w, "retry: 100\nkey: match%d\ndata: 0:0\n\n", n)
			for n > 1 && r.Context().Err() == nil {
				fmt.Fprint(w, ":\n")
				w.(http.Flusher).Flush()
				time.Sleep(200 * time.Millisecond)
			}
		}))
		s.t.Cleanup(origin.Close)
		relay := s.relay("-feed", origin.URL+"=scores")
		s.view(relay, "scores", "")
		return []string{relay.URL("admin")}
	}},
	{"freshet-overtaken", []string{"FreshetViewLosesEvents"}, func(s *scene) []string {
		relay := s.relay("-set", "topics.rules=[{match: live, events: 1}]", "-set", "views=[{match: live, prefix: late/, delay: 1s}]")
		s.every(200*time.Millisecond, func() { s.publish(relay, "live") })
		return []string{relay.URL("admin")}
	}},
	{"freshet-stuck", []string{"FreshetViewBehind"}, func(s *scene) []string {
		relay := s.relay("-set", "views=[{match: live, prefix: "+strings.Repeat("x", 253)+"/}]") // no topic has so long a name
		s.publish(relay, "live")
		return []string{relay.URL("admin")}
	}},
	{"freshet-misconfigured", []string{"FreshetReloadFailed"}, func(s *scene) []string {
		file := filepath.Join(s.t.TempDir(), "freshet.yaml")
		write := func(text string) {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				s.t.Fatal(err)
			}
		}
		write("retry: 1s")
		relay := s.relay("-config", file)
		write("retry: soon")
		_ = relay.Signal(syscall.SIGHUP)
		return []string{relay.URL("admin")}
	}},
	{"freshet-disagreeing", []string{"FreshetSettingsDiffer"}, func(s *scene) []string {
		one := s.member("one", "")
		s.member("other", one.URL("gossip"), "-set", "topics.rules=[{match: chat/*, age: 30d}]")
		return []string{one.URL("admin")}
	}},
	{"freshet-converting", []string{"FreshetFeedsDiffer"}, func(s *scene) []string {
		feed := "feeds: [{url: 'http://127.0.0.1:1/prices', topic: prices, transform: '{data: (%s)}'}]"
		one := s.member("one", "", "-config", s.file(fmt.Sprintf(feed, ".cents / 100")))
		s.member("other", one.URL("gossip"), "-config", s.file(fmt.Sprintf(feed, ".cents")))
		return []string{one.URL("admin")}
	}},
	{"freshet-cut-off", []string{"FreshetMirrorCutOff"}, func(s *scene) []string {
		upstream := s.relay()
		mirror := stage.Relay(s.t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "mirror.of="+upstream.URL("plain"))
		if err := upstream.Kill(); err != nil {
			s.t.Fatal(err)
		}
		return []string{mirror.URL("admin")}
	}},
	{"freshet-blocked", []string{"FreshetMirrorTopicsDisconnected"}, func(s *scene) []string {
		target, _ := url.Parse(s.relay().URL("plain"))
		forward := httputil.NewSingleHostReverseProxy(target)
		open, block := context.WithCancel(s.ctx)
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/events/blocked" { // its stream breaks, and later requests get 502
				r = r.WithContext(open)
			}
			forward.ServeHTTP(w, r)
		}))
		s.t.Cleanup(proxy.Close)
		forward.ErrorLog = log.New(io.Discard, "", 0)
		mirror := stage.Relay(s.t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "mirror.of="+proxy.URL)
		s.view(mirror, "blocked", "")
		block()
		return []string{mirror.URL("admin")}
	}},
	{"freshet-behind", []string{"FreshetRelayBehind"}, func(s *scene) []string {
		return s.lateMirror(s.relay(), func(res *http.Response) {
			res.Body = &stallingBody{res.Body, res.Request.Context(), time.Now().Add(4 * time.Second)}
		})
	}},
	{"freshet-distant", []string{"FreshetDeliveriesLate"}, func(s *scene) []string {
		upstream := s.relay()
		s.every(100*time.Millisecond, func() { s.publish(upstream, "late") })
		began := time.Now() // for all responses, or the mirror would end the fault by reconnecting
		return s.lateMirror(upstream, func(res *http.Response) { res.Body = delayed(res.Body, began, 7*time.Second) })
	}},
	{"freshet-flooded", []string{"FreshetFeedBehind"}, func(s *scene) []string {
		flood := strings.Repeat("data: x\n\n", 10_000)
		relay := s.relay("-feed", s.origin(0, func() string { return flood })+"=flood")
		s.every(time.Millisecond, func() { // it gets little of the CPU
			_ = relay.Signal(syscall.SIGSTOP)
			time.Sleep(600 * time.Millisecond)
			_ = relay.Signal(syscall.SIGCONT)
			time.Sleep(40 * time.Millisecond)
		})
		return []string{relay.URL("admin")}
	}},
	{"freshet-yesterday", []string{"FreshetOriginLate"}, func(s *scene) []string {
		return []string{s.relay("-feed=[" + s.timedFeed(time.Minute) + "]").URL("admin")}
	}},
	{"freshet-old", []string{"FreshetCertificateExpires", "FreshetCertificateReloadFailed"}, func(s *scene) []string {
		pem := stage.Certificate(s.t, 15*time.Minute) // a fifth of its lifetime
		relay := s.relay("-public", "127.0.0.1:0", "-set", "tls.cert="+pem, "-set", "tls.key="+pem)
		if err := os.Truncate(pem, 100); err != nil {
			s.t.Fatal(err)
		}
		return []string{relay.URL("admin")}
	}},
}

// A stallingBody is a response that delivers nothing from a time on.
type stallingBody struct {
	io.ReadCloser
	request context.Context
	from    time.Time
}

func (b *stallingBody) Read(p []byte) (int, error) {
	if time.Now().After(b.from) {
		<-b.request.Done()
	}
	return b.ReadCloser.Read(p)
}

// delayed returns a body whose delay grows to a limit, by half of the time since began.
func delayed(body io.ReadCloser, began time.Time, limit time.Duration) io.ReadCloser {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 10_000)
	go func() {
		defer close(chunks)
		defer body.Close()
		for {
			data := make([]byte, 4096)
			n, err := body.Read(data)
			if err != nil {
				return
			}
			chunks <- chunk{data[:n], time.Now().Add(min(time.Since(began)/2, limit))}
		}
	}()
	r, w := io.Pipe()
	go func() {
		defer w.Close()
		for c := range chunks {
			time.Sleep(time.Until(c.due))
			_, _ = w.Write(c.data) // after an error, the body ends too
		}
	}()
	return r
}

// origin returns the URL of a stream that sends a text at each interval.
func (s *scene) origin(interval time.Duration, text func() string) string {
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for ; ; time.Sleep(interval) {
			if _, err := io.WriteString(w, text()); err != nil || http.NewResponseController(w).Flush() != nil {
				return
			}
		}
	}))
	s.t.Cleanup(origin.Close)
	return origin.URL
}

// timedFeed returns the settings of a feed whose events are of that age.
func (s *scene) timedFeed(age time.Duration) string {
	event := func() string { return fmt.Sprintf("data: {\"time\":%d}\n\n", time.Now().Add(-age).UnixMilli()) }
	return fmt.Sprintf(`{url: %q, topic: timed, event_time: "{time}"}`, s.origin(200*time.Millisecond, event))
}

// faults starts the relays of all jobs, and returns their admin listeners.
func faults(t *testing.T) map[string][]string {
	s := newScene(t)
	one := s.member("one", "", "-public", "127.0.0.1:0", "-self-signed")
	feed := fmt.Sprintf(`-feed=[{url: "%s/events/busy", topic: copy}, %s]`, one.URL("plain"), s.timedFeed(0))
	two := s.relay(feed, "-set", "views=[{match: copy, prefix: again/}]", "-set", "history.dir="+t.TempDir())
	mirror := stage.Relay(t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "mirror.of="+one.URL("plain"))
	three := s.member("three", one.URL("gossip"))
	s.view(three, "busy", "gzip")
	s.view(one, "busy", "")
	s.every(100*time.Millisecond, func() { s.publish(three, "busy") })
	jobs := map[string][]string{healthy: {one.URL("admin"), two.URL("admin"), three.URL("admin"), mirror.URL("admin")}}
	for _, f := range allFaults {
		jobs[f.job] = f.make(s)
	}
	return jobs
}

// A scene is relays, and clients that go on until the test ends.
type scene struct {
	t       *testing.T
	ctx     context.Context
	clients sync.WaitGroup
}

func newScene(t *testing.T) *scene {
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	s := &scene{t: t, ctx: ctx}
	t.Cleanup(func() {
		stop()
		s.clients.Wait()
	})
	return s
}

func (s *scene) relay(flags ...string) *child.Process {
	s.t.Helper()
	return stage.Relay(s.t, append([]string{"-dev", "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0"}, flags...)...)
}

// file returns the path of a new configuration file.
func (s *scene) file(text string) string {
	s.t.Helper()
	path := filepath.Join(s.t.TempDir(), "freshet.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// member starts a relay that joins another; with none it begins a cluster.
func (s *scene) member(name, join string, flags ...string) *child.Process {
	s.t.Helper()
	flags = append(flags, stage.MemberFlags(name, "127.0.0.1:0", "127.0.0.1:0", join)...)
	return s.relay(flags...)
}

// lateMirror starts a mirror with a viewer of the topic "late". It applies slowDown to the upstream's
// response for that topic, and returns the target to scrape.
func (s *scene) lateMirror(upstream *child.Process, slowDown func(*http.Response)) []string {
	s.t.Helper()
	target, _ := url.Parse(upstream.URL("plain"))
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.ErrorLog = log.New(io.Discard, "", 0)
	forward.ModifyResponse = func(res *http.Response) error {
		if res.Request.URL.Path == "/events/late" {
			slowDown(res)
		}
		return nil
	}
	proxy := httptest.NewServer(forward)
	s.t.Cleanup(func() { proxy.CloseClientConnections(); proxy.Close() })
	mirror := stage.Relay(s.t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "mirror.of="+proxy.URL)
	s.view(mirror, "late", "")
	return []string{mirror.URL("admin")}
}

// topicOf returns a topic that the relay of this name owns.
func (s *scene) topicOf(relay *child.Process, name string) string {
	s.t.Helper()
	for i := range 100 {
		topic := fmt.Sprint("topic-", i)
		s.publish(relay, topic)
		var status struct{ Owner string }
		if err := admin.Get(s.ctx, relay.URL("admin"), "/cluster/topics/"+topic, &status); err == nil && status.Owner == name {
			return topic
		}
	}
	s.t.Fatalf("%s owns none of 100 topics", name)
	return ""
}

// every does something again and again.
func (s *scene) every(interval time.Duration, do func()) {
	s.clients.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for s.ctx.Err() == nil {
			do()
			select {
			case <-tick.C:
			case <-s.ctx.Done():
			}
		}
	})
}

// view subscribes until the test ends, and returns when the relay has answered.
func (s *scene) view(relay *child.Process, topic, encoding string) {
	s.t.Helper()
	request, _ := http.NewRequestWithContext(s.ctx, http.MethodGet, relay.URL("plain")+"/events/"+topic, nil)
	request.Header.Set("Accept-Encoding", encoding)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	s.clients.Go(func() {
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body)
	})
}

// get subscribes, and leaves as soon as the relay has answered.
func (s *scene) get(url, lastID string) {
	request, _ := http.NewRequestWithContext(s.ctx, http.MethodGet, url, nil)
	request.Header.Set("Last-Event-Id", lastID)
	if response, err := http.DefaultClient.Do(request); err == nil {
		response.Body.Close()
	}
}

func (s *scene) publish(relay *child.Process, topic string) {
	request, _ := http.NewRequestWithContext(s.ctx, http.MethodPost, relay.URL("plain")+"/events/"+topic, strings.NewReader("x"))
	if response, err := http.DefaultClient.Do(request); err == nil {
		response.Body.Close()
	}
}
