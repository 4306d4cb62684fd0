package mirror

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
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
