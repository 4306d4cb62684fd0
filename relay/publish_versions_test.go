package relay

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/origin/mapping"
	"freshet/ringbuf"
)

func TestUnversionedEventsAreLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		version, _ := mapping.NewVersion("{v}")
		n := newTestNode(Config{}, func(n *cluster.Node) { n.Log = slog.New(slog.NewTextHandler(&log, nil)) })
		rule := ringbuf.Rule{Match: "t/*", Limits: n.Limits, Version: version, VersionFor: time.Minute}
		r := newTestRelay(t, Config{Logs: n, Topics: Topics{Rules: &ringbuf.Rules{List: []ringbuf.Rule{rule}}}})
		runNode(t, n, r)
		ask(r, "POST", "/events/t/mixed", "without a key")
		ask(r, "POST", "/events/t/mixed?key=k", `{"v":1}`)
		ask(r, "POST", "/events/t/mixed?key=k", `{"v":"2027-01-01T00:00:00Z"}`)
		for second := range 90 {
			ask(r, "POST", fmt.Sprintf("/events/t/%d?key=k", second), `{"w":1}`)
			time.Sleep(time.Second)
		}
		synctest.Wait()
		const warning = `without a usable version" topic=`
		got := log.String()
		if strings.Count(got, warning) != 2 || !strings.Contains(got, warning+"t/mixed") || !strings.Contains(got, warning+"t/60") {
			t.Errorf("want warnings about t/mixed and t/60, got\n%s", got)
		}
		if usage := n.Usage(); usage.Unversioned != 91 {
			t.Errorf("the counts are %+v, want 91 events without a version", usage)
		}
	})
}
