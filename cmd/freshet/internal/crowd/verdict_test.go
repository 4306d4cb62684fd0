//go:build linux

package crowd

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/internal/rig"
)

// Without pulses no proof expires, so a survey of a later time sees healthy viewers as they are now.
var withoutPulses = rig.Settings{Pulse: -1}

// wantFailure waits until the rehearsal would fail if nothing changed for ten seconds.
func (r *rehearsal) wantFailure(want Unserved, reason string) {
	r.t.Helper()
	var report *Report
	r.await(reason, func() bool {
		report = r.survey(time.Now().Add(tolerated))
		return report.Unserved == want
	})
	report.Delivered = 1
	var text strings.Builder
	report.Print(&text)
	if report.Verdict() == nil || !strings.HasSuffix(text.String(), "the rehearsal failed: "+reason+" at the end\n") {
		r.t.Errorf("the verdict is %v, and the report\n%s", report.Verdict(), &text)
	}
}

func TestFailsIfViewersNeverGetIn(t *testing.T) {
	full := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer full.Close()
	relay := startRelay(t, withoutPulses)
	beginRehearsal(t, relay, "http://"+relay.Address, full.URL).wantFailure(Unserved{WithoutStream: 2}, "2 viewers had no stream")
}

func TestFailsIfARelayHasNotJoined(t *testing.T) {
	relay, alone := startRelay(t, withoutPulses), startRelay(t, withoutPulses)
	rehearse(t, relay, "http://"+relay.Address, "http://"+alone.Address).wantFailure(Unserved{WithoutValue: 2}, "2 viewers had no value")
}

func TestFailsIfPagesArePartial(t *testing.T) {
	relay := startRelay(t, rig.Settings{Keys: 1, Pulse: -1})
	if err := relay.Publish(rig.Item{Topic: "scores", Key: "evicted", Data: "0:0"}); err != nil {
		t.Fatal(err)
	}
	r := rehearse(t, relay, "http://"+relay.Address)
	r.wantFailure(Unserved{Partial: 4}, "4 viewers were partial")
	r.noteRepairs(t.Context())
	r.wantFailure(Unserved{Partial: 4}, "4 viewers were partial")
}

// When a feed repairs a board, only a pulse tells a stream. A pulse that still has the mark counts.
func TestRepairedBoardPassesWithoutPulses(t *testing.T) {
	for hasPulses, want := range map[bool]Unserved{false: {}, true: {Partial: testViewers}} {
		relay := startRelay(t, withoutPulses)
		r := rehearse(t, relay, "http://"+relay.Address)
		r.await("the values", func() bool { return r.survey(time.Now().Add(tolerated)).Unserved == Unserved{} })
		r.publish("a")
		r.awaitDeliveries(testViewers)
		for i := range r.viewers { // as if they had joined before the repair
			r.viewers[i].update(func(s *status) {
				s.setPartial(true, time.Now().Add(-tolerated))
				s.hasPulses = hasPulses
			})
		}
		if got := r.stop().Unserved; got != want {
			t.Errorf("with pulses %v: %+v, want %+v", hasPulses, got, want)
		}
	}
}

func TestFailsIfAllRelaysDie(t *testing.T) {
	relay := startRelay(t, withoutPulses)
	doomed := startFront(t, relay)
	r := rehearse(t, relay, doomed.URL)
	r.await("the values", func() bool { return r.survey(time.Now().Add(tolerated)).Unserved == Unserved{} })
	diedAt := time.Now()
	doomed.Listener.Close()
	doomed.CloseClientConnections()
	r.wantFailure(Unserved{WithoutStream: 4}, "4 viewers had no stream")
	if got := r.survey(diedAt.Add(tolerated - time.Second)).Unserved; got != (Unserved{}) {
		t.Errorf("after nine seconds, as after a restart: %+v", got)
	}
}

func TestMarksOfPulses(t *testing.T) {
	const opening = "event: freshet.open\ndata: {\"time\":1,\"interval\":3600000}\n\ndata: 1:0\n\n"
	pulse := func(marks string) string {
		return "event: freshet.pulse\ndata: {\"time\":1,\"interval\":3600000" + marks + "}\n\n"
	}
	for text, want := range map[string]Unserved{
		pulse(""):                                  {},
		pulse(`,"down":["scores"]`):                {Stale: 1},
		pulse(`,"partial":["scores"]`):             {Partial: 1},
		pulse(`,"partial":["scores"]`) + pulse(""): {},
	} {
		s := &stream{viewer: &viewer{run: &run{ledger: newLedger(4)}}, relay: &relay{}}
		s.clock.RequestedAt = time.Now()
		_ = s.readLines(strings.NewReader(opening+text), func() {})
		var got Unserved
		got.add(&s.status, time.Now().Add(tolerated))
		if got != want {
			t.Errorf("%q: %+v, want %+v", text, got, want)
		}
	}
}

func TestSlowGeneratorIsNamedAndFailsNothing(t *testing.T) {
	var g generator
	g.noteDelay(3 * time.Second)
	report := Report{Delivered: 1, GeneratorLimits: g.limits()}
	if got := report.summary(); report.Verdict() != nil || got != "the rehearsal passed (the generator was the limit)" {
		t.Errorf("%q, %v", got, report.Verdict())
	}
}

func TestLatePulsesReconnectUnlessTheGeneratorStillLags(t *testing.T) {
	for _, keepsLagging := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := &stream{viewer: &viewer{run: &run{}}, relay: &relay{}}
			s.clock.RequestedAt = time.Now()
			s.open(&control{Time: time.Now().UnixMilli(), Interval: 3000}, time.Now())
			s.run.generator.noteStall(time.Second)
			for range 12 {
				sent := time.Now()
				time.Sleep(3 * time.Second)
				s.pulse(sent, time.Now())
				if keepsLagging {
					s.run.generator.noteStall(time.Second)
				}
			}
			if got := s.needsCheck(); got == keepsLagging {
				t.Errorf("the generator keeps lagging: %v; the viewer reconnects: %v", keepsLagging, got)
			}
		})
	}
}

func TestSaysWhenTheTopicEnded(t *testing.T) {
	relay := startRelay(t, rig.Settings{})
	base := "http://" + relay.Address
	r := rehearse(t, relay, base)
	r.publish("a")
	r.awaitDeliveries(testViewers)
	before := r.survey(time.Now())
	if before.TopicEnded != 0 || strings.Contains(before.summary(), "ended") {
		t.Errorf("while the topic is open: %s", before.summary())
	}
	if err := relay.Publish(rig.Item{Topic: "scores", Data: "last", End: true}); err != nil {
		t.Fatal(err)
	}
	r.await("the end", func() bool { return r.survey(time.Now()).TopicEnded > 0 })
	report := r.stop()
	if report.TopicEnded < before.Seconds || report.TopicEnded > report.Seconds {
		t.Errorf("the end is at %v, want it between %v and %v", report.TopicEnded, before.Seconds, report.Seconds)
	}
	want := "ended after " + rounded(report.TopicEnded).String() + ", so the viewers left and nothing was checked afterwards"
	if !report.Passed || !strings.HasSuffix(report.Result, want) {
		t.Errorf("the result is %q, want a pass with %q", report.Result, want)
	}
}
