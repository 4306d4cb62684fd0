package story

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"freshet/origin/sse"
)

// How long an outage lasts before subscribers are told. On a busy machine, any fault of a story can last that long.
const (
	outageNotice   = 10 * time.Second // without a feed, or without a path to the topic's owner
	lateNotice     = 5 * time.Second  // with a feed whose commits wait, as in a partition
	templateNotice = 3 * time.Second  // without the first answer of a template's origin
)

// ofTemplate is for the watcher of a template's topic.
func ofTemplate(w *watcher) { w.notice = templateNotice }

// ofFloodedFeed is for the watcher of a feed that can fall behind on a slow machine.
func ofFloodedFeed(w *watcher) { w.notice = lateNotice }

// takeSource writes down a freshet.source. One that reports a shorter outage, or changes nothing, is a complaint.
// The caller holds mu.
func (w *watcher) takeSource(e sse.Event) {
	var report struct {
		Status string
		Since  time.Time
	}
	err := json.Unmarshal(e.Data, &report)
	isDue := !report.Since.IsZero() && time.Since(report.Since) >= w.notice
	switch {
	case err == nil && report.Status == "down" && !w.isDown && isDue:
		w.isDown = true
	case err == nil && report.Status == "up" && w.isDown:
		w.isDown = false
	default:
		w.gaps = append(w.gaps, "a report that is not due: "+lineOf(e))
	}
}

// awaitDown waits until it is told that the source is down.
func (w *watcher) awaitDown() {
	w.t.Helper()
	w.await("the source to be down", patience, func() bool { return w.isDown })
}

// awaitUp waits until no such report stands.
func (w *watcher) awaitUp() {
	w.t.Helper()
	w.await("the source to be up", patience, func() bool { return !w.isDown })
}

func TestWatcherJudgesSourceReports(t *testing.T) {
	t.Parallel()
	report := func(status string, age time.Duration) string {
		return fmt.Sprintf(`{"topic":"match","status":%q,"since":%q}`, status, time.Now().Add(-age).Format(time.RFC3339))
	}
	down, up := report("down", outageNotice), report("up", 0)
	for name, c := range map[string]struct {
		reports    []string
		complaints int
		isDown     bool
	}{
		"an outage":        {[]string{down}, 0, true},
		"one that is over": {[]string{down, up}, 0, false},
		"too early":        {[]string{report("down", 0)}, 1, false},
		"twice":            {[]string{down, down}, 1, true},
		"never down":       {[]string{up}, 1, false},
		"without a time":   {[]string{`{"status":"down"}`}, 1, false},
	} {
		w := watcher{notice: outageNotice}
		for _, data := range c.reports {
			w.takeSource(sse.Event{Type: sse.TypeSource, Data: []byte(data)})
		}
		if len(w.gaps) != c.complaints || w.isDown != c.isDown {
			t.Errorf("%s: down %v, complaints %q", name, w.isDown, w.gaps)
		}
	}
}
