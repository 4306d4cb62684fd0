package mirror

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/ringbuf"
)

var longLog = ringbuf.Limits{Events: 100_000, Bytes: 64 << 20, Keys: 100}

// The ticker needs about twice what the path carries.
func TestAMirrorSkipsWithinALongLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, longLog)
		o.rate = 6000
		o.tick("t", 20)
		m := newMirror(t, "", []*site{o})
		take := m.watch("t?from=state", "")
		for range 600 {
			o.tick("t", 20)
			time.Sleep(200 * time.Millisecond)
			age := time.Since(m.relay.Topics().CompleteLog("t").LastEvent())
			if age > 25*time.Second {
				t.Fatalf("the mirror's newest event is %v old", age)
			}
			if reported := m.metric("freshet_mirror_behind_seconds"); age > 10*time.Second && reported > age.Seconds()+5 {
				t.Fatalf("the mirror is %v behind, and reports %v s", age, reported)
			}
		}
		if gaps, skips := strings.Count(take(), "freshet.gap"), m.metric("freshet_mirror_skips_total"); gaps < 2 || skips != float64(gaps) {
			t.Errorf("%d gaps and %v skips", gaps, skips)
		}
		time.Sleep(time.Minute)
		m.expect("t?from=state", "", 200, o.expect("t?from=state", "", 200))
	})
}

// The path carries about twice what the ticker needs, so catching up takes as long as the outage.
func TestAMirrorThatGainsDoesNotSkip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, longLog)
		o.rate = 24_000
		o.tick("t", 20)
		m := newMirror(t, "", []*site{o})
		take := m.watch("t?from=state", "")
		tickFor := func(d time.Duration) {
			for range d / (200 * time.Millisecond) {
				o.tick("t", 20)
				time.Sleep(200 * time.Millisecond)
			}
		}
		tickFor(5 * time.Second)
		o.cut()
		tickFor(time.Minute)
		if topics, lag := m.metric("freshet_mirror_behind_topics"), m.metric("freshet_mirror_behind_seconds"); topics != 1 || lag < 58 {
			t.Errorf("after a minute without a stream, %v topics are %v s behind", topics, lag)
		}
		o.restore()
		tickFor(2 * time.Minute)
		if gaps, behind := strings.Count(take(), "freshet.gap"), m.metric("freshet_mirror_behind_topics"); gaps > 0 || behind > 0 {
			t.Errorf("%d gaps, and %v topics are behind", gaps, behind)
		}
	})
}

func TestLatePulsesChangeNoUpstream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, smallLimits)
		o.tick("t", 1)
		var requests [2]atomic.Int32
		var paths []*site
		for i := range requests {
			path := o.through(func(req *http.Request) {
				if req.URL.Path == "/events/t" {
					requests[i].Add(1)
				}
			})
			path.delay = 2500 * time.Millisecond
			paths = append(paths, path)
		}
		newMirror(t, "", paths).watch("t?from=state", "")
		time.Sleep(2 * time.Minute)
		if a, b := requests[0].Load(), requests[1].Load(); min(a, b) > 0 || max(a, b) < 2 {
			t.Errorf("the upstreams got %d and %d requests; want several at one of them", a, b)
		}
		o.stop()
	})
}
