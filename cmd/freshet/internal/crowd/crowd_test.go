//go:build linux

package crowd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"freshet/cmd/freshet/internal/rig"
)

const testViewers = 4

// A front is a proxy before a relay, which can send one event twice or not at all.
type front struct {
	*httptest.Server
	data    string       // of the event
	copies  int          // how often it is sent
	victims atomic.Int64 // how many more streams that happens to
}

func startFront(t *testing.T, relay *rig.Relay) *front {
	f := &front{}
	f.Server = httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: relay.Address})
			r.Out.Header.Set("Accept-Encoding", "identity")
		},
		ModifyResponse: func(response *http.Response) error {
			if response.Request.URL.Query().Has("pulse") {
				from := response.Body
				read, write := io.Pipe()
				response.Body = read
				go func() { write.CloseWithError(f.pass(write, from)) }()
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
	t.Cleanup(f.Close)
	return f
}

func (f *front) pass(to io.Writer, from io.ReadCloser) error {
	defer from.Close()
	lines := bufio.NewReader(from)
	for block := ""; ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return err
		}
		block += line
		if line != "\n" {
			continue
		}
		if strings.Contains(block, "data: "+f.data+"\n") && f.victims.Add(-1) >= 0 {
			block = strings.Repeat(block, f.copies)
		}
		if _, err := io.WriteString(to, block); err != nil {
			return err
		}
		block = ""
	}
}

// A rehearsal is a run that a test watches.
type rehearsal struct {
	*run
	t      *testing.T
	relay  *rig.Relay
	hasIDs bool // events have a publisher's ids
	stop   func() *Report
}

func startRelay(t *testing.T, s rig.Settings) *rig.Relay {
	relay, err := rig.StartRelay(rig.Loopback, s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(relay.Stop)
	return relay
}

func beginRehearsal(t *testing.T, relay *rig.Relay, urls ...string) *rehearsal {
	r := &rehearsal{t: t, relay: relay}
	r.publish("old", "older", "old again")
	var err error
	if r.run, err = (Crowd{URLs: urls, Topic: "scores", Viewers: testViewers}).newRun(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	reports := make(chan *Report, 1)
	go func() {
		report, err := r.play(ctx)
		if err != nil {
			t.Error(err)
		}
		reports <- report
	}()
	r.stop = sync.OnceValue(func() *Report {
		cancel()
		return <-reports
	})
	t.Cleanup(func() { r.stop() })
	return r
}

// rehearse returns once all viewers have the state, and the witness has its first id.
func rehearse(t *testing.T, relay *rig.Relay, urls ...string) *rehearsal {
	r := beginRehearsal(t, relay, urls...)
	r.await("the witness", r.hasWitness.Load)
	for i := range r.viewers {
		r.await("the pulse after the state", func() (isFresh bool) {
			r.viewers[i].update(func(s *status) { isFresh = !s.until.IsZero() })
			return isFresh
		})
	}
	return r
}

func (r *rehearsal) publish(values ...string) {
	r.t.Helper()
	for _, data := range values {
		item := rig.Item{Topic: "scores", Key: data[:1], Data: data}
		if r.hasIDs {
			item.ID = "id-of-" + data
		}
		if err := r.relay.Publish(item); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *rehearsal) await(what string, isDone func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !isDone(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("waited in vain for %s: %+v", what, r.stop())
		}
	}
}

func (r *rehearsal) awaitDeliveries(n int64) {
	r.t.Helper()
	r.await(fmt.Sprint(n, " deliveries"), func() bool { return r.counts.deliveries.Load() >= n })
}

func TestReportsTheOneEventThatIsDroppedOrRepeated(t *testing.T) {
	for _, c := range []struct{ copies, victims int }{{1, 0}, {0, 1}, {0, testViewers}, {2, 1}, {2, testViewers}} {
		for _, hasIDs := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d copies to %d viewers, own ids %v", c.copies, c.victims, hasIDs), func(t *testing.T) {
				relay := startRelay(t, rig.Settings{})
				f := startFront(t, relay)
				f.data, f.copies = "c", c.copies
				f.victims.Store(int64(c.victims))
				r := rehearse(t, relay, f.URL)
				r.hasIDs = hasIDs
				r.publish("a", "b", "c", "d")
				deliveries := int64(4*testViewers + (c.copies-1)*c.victims)
				r.awaitDeliveries(deliveries)

				var want faults
				if c.copies == 0 {
					want = faults{missed: uint64(c.victims), missedEvents: 1}
				} else if c.copies == 2 {
					want = faults{doubled: uint64(c.victims), doubledEvents: 1}
				}
				report := r.stop()
				got := faults{report.Missed, report.MissedEvents, report.Doubled, report.DoubledEvents}
				if got != want || report.Delivered != deliveries || (report.Verdict() == nil) != (c.copies == 1) {
					t.Errorf("want %+v of %d deliveries: %+v, %v", want, deliveries, report, report.Verdict())
				}
			})
		}
	}
}

// The step from the state to live events is where a relay is most likely to lose one.
func TestReportsAMissRightAfterTheState(t *testing.T) {
	for _, victims := range []int64{1, testViewers} {
		relay := startRelay(t, rig.Settings{})
		f := startFront(t, relay)
		f.data = "a"
		f.victims.Store(victims)
		r := rehearse(t, relay, f.URL)
		r.publish("a", "b")
		r.awaitDeliveries(2*testViewers - victims)
		if report := r.stop(); report.Missed != uint64(victims) || report.MissedEvents != 1 {
			t.Errorf("want one event that %d viewers have missed: %+v", victims, report)
		}
	}
}

// No later event reveals this miss. But until the event is overdue, it may be on its way.
func TestReportsAMissOfTheLastEventOnceItIsOverdue(t *testing.T) {
	for age, want := range map[time.Duration]uint64{-time.Hour: 0, time.Hour: 1} {
		relay := startRelay(t, rig.Settings{})
		f := startFront(t, relay)
		f.data = "b"
		f.victims.Store(1)
		r := rehearse(t, relay, f.URL)
		r.publish("a", "b")
		r.awaitDeliveries(2*testViewers - 1)
		r.await("the last event in the ledger", func() bool { return r.backdate("b", age) })
		if report := r.stop(); report.Missed != want || report.MissedEvents != want {
			t.Errorf("with an event that is %v old, want %d missed: %+v", age, want, report)
		}
	}
}

// backdate makes the event with this data older. It returns false if no reader has had it yet.
func (r *rehearsal) backdate(data string, age time.Duration) bool {
	r.ledger.mu.Lock()
	defer r.ledger.mu.Unlock()
	for key, e := range r.ledger.entries {
		if key.data == keyOf("", []byte(data)).data {
			e.seenAt = e.seenAt.Add(-age)
			return true
		}
	}
	return false
}

func TestViewersResumeAtAnotherRelay(t *testing.T) {
	relay := startRelay(t, rig.Settings{Retry: 50 * time.Millisecond})
	doomed := startFront(t, relay)
	r := rehearse(t, relay, doomed.URL, "http://"+relay.Address)
	if n := r.survey(time.Now()).ByRelay[relay.Address]; n != testViewers/2 {
		t.Errorf("one of two relays has %d of %d viewers", n, testViewers)
	}
	r.publish("a")
	r.awaitDeliveries(testViewers)
	doomed.Listener.Close()
	doomed.CloseClientConnections()
	r.publish("b", "c")
	r.awaitDeliveries(3 * testViewers)
	report := r.stop()
	if report.Verdict() != nil || report.ByRelay[relay.Address] != testViewers || report.Resumes < testViewers/2 || report.LongestStale == 0 {
		t.Errorf("want all viewers at the other relay, some after being stale: %+v, %v", report, report.Verdict())
	}
}

func TestAStateAloneIsNoSuccess(t *testing.T) {
	relay := startRelay(t, rig.Settings{})
	r := rehearse(t, relay, "http://"+relay.Address)
	relay.SetSource("scores", false)
	r.await("the marks", func() bool { return r.survey(time.Now()).StaleAtEnd == testViewers })
	if report := r.stop(); report.FirstValueMax == 0 || report.Delivered != 0 || report.Verdict() == nil {
		t.Errorf("want a first value, no delivery, and an error: %+v", report)
	}
}

func TestSaysAtOnceWhyNobodyCanFollow(t *testing.T) {
	private := startRelay(t, rig.Settings{Private: true})
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	defer untrusted.Close()
	for url, want := range map[string]string{"http://" + private.Address: "token", untrusted.URL: "certificate"} {
		_, err := Crowd{URLs: []string{url}, Topic: "scores", Viewers: 2}.Run(t.Context())
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want an error about the %s", err, want)
		}
	}
}

func TestTellsItsOwnLimitFromTheRelays(t *testing.T) {
	r := &run{ledger: newLedger(1)}
	r.countFailure(dialError{syscall.EMFILE})
	r.countFailure(dialError{syscall.ECONNREFUSED})
	var report Report
	r.complete(&report)
	var text strings.Builder
	report.Print(&text)
	if len(report.Failures) != 1 || !strings.Contains(text.String(), "this machine was the limit, not the relay: 1 attempts failed because it ran out of open files") {
		t.Errorf("the report is\n%s", &text)
	}
}

func FuzzStream(f *testing.F) {
	f.Add("retry: 5\nevent: freshet.open\ndata: {\"time\":1,\"interval\":3000}\nid: 1-0\n\n:mjn2f5k0\ndata: x\nid: 1-1\n\nretry: 7\n")
	f.Fuzz(func(t *testing.T, text string) {
		s := &stream{viewer: &viewer{run: &run{ledger: newLedger(4)}}, relay: &relay{}}
		s.err = s.readLines(strings.NewReader(text), func() {})
		if wait, _ := new(retries).after(s, s.turn); s.err == nil {
			t.Errorf("the stream ends without a reason, and the viewer waits %v", wait)
		}
	})
}
