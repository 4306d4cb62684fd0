package mirror

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/relay"
	"freshet/ringbuf"
)

const (
	sourceDown = `"status":"down"`
	sourceUp   = `"status":"up"`
)

func withRule(rule ringbuf.Rule) func(*relay.Config) {
	if rule.Limits == (ringbuf.Limits{}) {
		rule.Limits = smallLimits
	}
	return func(c *relay.Config) { c.Topics.Rules = &ringbuf.Rules{Default: rule} }
}

// chain returns a relay with a rule, its mirror, and a mirror of that.
func chain(t *testing.T, rule ringbuf.Rule) []*site {
	o := newOrigin(t, smallLimits, withRule(rule))
	first := newMirror(t, "", []*site{o})
	return []*site{o, first, newMirror(t, "", []*site{first})}
}

// watchAll subscribes at each site. The result waits, and wants these statuses to have arrived.
func watchAll(t *testing.T, sites []*site, target string) func(d time.Duration, statuses ...string) {
	var viewers []func() string
	for _, s := range sites {
		viewers = append(viewers, s.watch(target, ""))
	}
	return func(d time.Duration, statuses ...string) {
		t.Helper()
		time.Sleep(d)
		for i, take := range viewers {
			text := take()
			if strings.Count(text, "freshet.source") != len(statuses) {
				t.Fatalf("site %d at %s: want %v in %q", i, time.Now().Format(time.TimeOnly), statuses, text)
			}
			expectParts(t, text, statuses...)
		}
	}
}

func TestSilentPublisher(t *testing.T) {
	for _, target := range []string{"t", "t?keys=other", "t?every=1s", "?topic=t&topic=empty"} {
		synctest.Test(t, func(t *testing.T) {
			sites := chain(t, ringbuf.Rule{EventTimeout: time.Minute})
			o, after := sites[0], watchAll(t, sites, target)
			after(time.Hour) // an empty topic is never down
			for range 3 {
				o.change("POST", "t?key=a", "1")
				after(59 * time.Second)
			}
			after(2*time.Second, sourceDown+`,"since":"2000-01-01T01:01:58Z"`)
			after(time.Hour)
			o.change("POST", "t?key=a&remove=true", "")
			after(time.Second, sourceUp)
			after(time.Minute, sourceDown)
			o.change("DELETE", "t", "")
			after(time.Second, sourceUp)
			for _, s := range sites {
				if page := s.expect("t?from=oldest", "", 200, `"ended":true`); strings.Contains(page, "source") {
					t.Errorf("an ended topic is down: %s", page)
				}
			}
		})
	}
}

func TestExpiriesAreNoEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sites := chain(t, ringbuf.Rule{EventTimeout: time.Minute, KeyTTL: 40 * time.Second})
		o, after := sites[0], watchAll(t, sites, "t")
		o.change("POST", "t?key=a", "1")
		after(61*time.Second, sourceDown)

		o.reload(withRule(ringbuf.Rule{EventTimeout: time.Minute, KeyTTL: 90 * time.Second}))
		o.change("POST", "t?key=a", "2")
		after(61*time.Second, sourceUp, sourceDown)
		after(40 * time.Second)
		late := newMirror(t, "", []*site{o})
		late.expect("t?from=oldest", "", 200, `"remove":true`, sourceDown)
	})
}

// The first viewer learns of a silence at once, also if the log has lost the last event.
func TestSilenceOutlivesEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rule := ringbuf.Rule{Limits: ringbuf.Limits{Age: time.Second}, EventTimeout: 10 * time.Minute}
		sites := chain(t, rule)
		sites[0].change("POST", "t", "1")
		time.Sleep(9 * time.Minute)
		for _, s := range sites {
			if page := s.expect("t?from=oldest", "", 200, `"events":[]`); strings.Contains(page, "source") {
				t.Fatalf("down too early: %s", page)
			}
		}
		time.Sleep(61 * time.Second)
		for _, s := range sites {
			s.expect("t?from=oldest", "", 200, sourceDown+`,"since":"2000-01-01T00:00:00Z"`)
		}
	})
}

func TestEventTimeoutIsReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sites := chain(t, ringbuf.Rule{})
		o, after := sites[0], watchAll(t, sites, "t")
		o.change("POST", "t", "1")
		after(time.Hour)
		o.reload(withRule(ringbuf.Rule{EventTimeout: time.Minute}))
		after(time.Second, sourceDown)
		o.reload(withRule(ringbuf.Rule{}))
		after(time.Second, sourceUp)

		sites[2].reload(withRule(ringbuf.Rule{EventTimeout: time.Minute}))
		sites[2].expect("t?from=oldest", "", 200, sourceDown)
		o.reload(withRule(ringbuf.Rule{EventTimeout: 2 * time.Hour}))
		time.Sleep(time.Second)
		if page := sites[2].expect("t?from=oldest", "", 200); strings.Contains(page, "source") {
			t.Errorf("a mirror's own rule beats its upstream's: %s", page)
		}
	})
}

func TestSilenceChangesNoUpstream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sites := chain(t, ringbuf.Rule{EventTimeout: time.Second})
		m := newMirror(t, "", sites[:2])
		sites[0].change("POST", "t", "1")
		after := watchAll(t, []*site{m}, "t")
		after(2*time.Second, sourceDown)
		since := func() (at time.Time) {
			r := m.mirror.all()[0]
			r.update(func() { at = r.since })
			return at
		}
		connected := since()
		after(10 * time.Minute)
		if since() != connected {
			t.Error("the mirror has reconnected")
		}
	})
}

func TestSilenceEndsBetweenSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, smallLimits, withRule(ringbuf.Rule{EventTimeout: 3 * time.Second}))
		o.change("POST", "t", "1")
		take := o.watch("t?segment=10s", "")
		time.Sleep(20 * time.Second)
		text := take()
		expectParts(t, text, sourceDown, streamOver)
		id, _, _ := strings.Cut(text[strings.LastIndex(text, "id: ")+len("id: "):], "\n")
		o.change("POST", "t", "2")
		expectParts(t, o.watch("t?segment=10s&last_event_id="+id, "")(), sourceUp, "data: 2")
	})
}

func TestSilenceBeginsAtAnEventThatNobodyWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sites := chain(t, ringbuf.Rule{EventTimeout: time.Second})
		for range 3 {
			since := time.Now().UTC().Format(time.RFC3339)
			sites[0].change("POST", "t?key=a", "1")
			time.Sleep(2 * time.Second)
			for _, s := range sites {
				s.expect("t?from=oldest", "", 200, sourceDown+`,"since":"`+since)
			}
		}
	})
}
