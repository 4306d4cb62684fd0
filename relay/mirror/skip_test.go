package mirror

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/ringbuf"
)

func TestARequestForSkippedEventsGetsAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, tickerLimits)
		o.rate = 15_000
		o.tick("t", 20)
		first := newMirror(t, "", []*site{o})
		first.watch("t?", "")
		for first.metric("freshet_mirror_skips_total") == 0 {
			o.tick("t", 100)
			time.Sleep(200 * time.Millisecond)
		}
		time.Sleep(time.Minute)
		o.tick("t", 40)
		time.Sleep(time.Second)
		kept := first.relay.Topics().CompleteLog("t").Len()
		if kept >= tickerLimits.Events {
			t.Fatalf("the mirror has %d events after its skip, want fewer than its upstream", kept)
		}
		isMissing := map[string]bool{
			"oldest": true, "-1h": true, fmt.Sprint(-kept - 1): true, fmt.Sprint(-kept/20-1, "&keys=k0"): true,
			"state": false, "-10s": false, fmt.Sprint(-kept): false, fmt.Sprint(-kept/20, "&keys=k0"): false,
		}
		second := newMirror(t, "", []*site{first})
		for tier, m := range []*site{first, second} {
			for from, want := range isMissing {
				if got := strings.Contains(m.expect("t?from="+from, "", 200), `"gap"`); got != want {
					t.Errorf("tier %d, from=%s: a gap: %v, want %v", tier+1, from, got, want)
				}
			}
			m.expect("t?from=oldest&control=off", "", 410)
		}

		for range 11 { // the upstream evicts the skipped events too
			o.tick("t", 100)
			time.Sleep(2 * time.Second)
		}
		for _, m := range []*site{first, second} {
			m.expect("t?from=oldest", "", 200, o.expect("t?from=oldest", "", 200))
		}
	})
}

// The skip leaves the log empty, so no retained event shows when it was.
func TestOnlyATimeBeforeASkipGetsAGapAndNoneCountsAsEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, tickerLimits)
		o.rate = 15_000
		o.tick("t", 20)
		first := newMirror(t, "", []*site{o})
		first.watch("t?", "")
		for range 2 { // the second burst outruns the copy that the first has caused
			for range 30 {
				o.tick("t", 100)
			}
			time.Sleep(5 * time.Second)
		}
		time.Sleep(time.Minute)
		if log := first.relay.Topics().CompleteLog("t"); !log.FollowsSkip() || log.Len() > 0 {
			t.Fatalf("the mirror has %d events, want none after a skip", log.Len())
		}
		o.tick("t", 5)
		time.Sleep(time.Second)
		for _, m := range []*site{first, newMirror(t, "", []*site{first})} {
			for _, query := range []string{"t?from=-30s", "t?from=-30s&control=off"} {
				if page := m.expect(query, "", 200); strings.Count(page, `"data"`) != 5 || strings.Contains(page, `"gap"`) {
					t.Errorf("%s: got %s, want five events and no gap", query, page)
				}
			}
			before := m.gaps("evicted")
			for _, from := range []string{"-67s", "-50", "start"} {
				m.expect("t?from="+from, "", 200, `"reason":"evicted"`)
			}
			m.expect("t?last_event_id="+o.relay.Topics().CompleteLog("t").Before(ringbuf.CursorAfter(1)).String(), "", 200, `"gap"`)
			if skipped, evicted := m.gaps("skipped"), m.gaps("evicted")-before; skipped != 3 || evicted != 1 {
				t.Errorf("%v gaps count as skipped and %v as evicted, want 3 new viewers and 1 who resumes", skipped, evicted)
			}
		}
	})
}

// gaps returns how many gaps were counted for a reason.
func (s *site) gaps(reason string) float64 {
	families, _ := s.config.Metrics.Gather()
	for _, f := range families {
		for _, m := range f.Metric {
			if f.GetName() == "freshet_relay_gaps_total" && m.Label[0].GetValue() == reason {
				return m.GetCounter().GetValue()
			}
		}
	}
	return 0
}
