package feeds

import (
	"testing"
	"time"
)

// FreshetFeedDown pages for the outages that are not silent.
func TestQuietOriginIsToldFromABrokenOne(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, event_timeout: 1m, idle_timeout: 1h}]`, func(s *stage) {
		want := func(when string, outages, silent float64) {
			t.Helper()
			got := map[string]float64{}
			families, _ := s.counts.Gather()
			for _, family := range families {
				got[family.GetName()] = family.GetMetric()[0].GetGauge().GetValue()
			}
			if a, b := got["freshet_feed_outages"], got["freshet_feed_silent_outages"]; a != outages || b != silent {
				t.Errorf("%s: %v outages, %v silent; want %v and %v", when, a, b, outages, silent)
			}
		}
		s.origin.WantRequest("").Open().Send("id: 1\ndata: goal\n\n")
		time.Sleep(time.Minute)
		p := s.origin.WantRequest("1").Open()
		time.Sleep(20 * time.Second)
		want("without events", 1, 1)

		p.Cut()
		p = s.origin.WantRequest("1")
		want("without a connection", 1, 0)

		p.Open()
		time.Sleep(5 * time.Second)
		want("connected again", 1, 1)

		p.Send("id: 2\ndata: goal\n\n")
		time.Sleep(time.Second)
		want("after an event", 0, 0)
	})
}
