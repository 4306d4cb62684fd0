package main

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/origin/sse"
)

// After a regular end it asks at once and says nothing. After a failure it waits for the long retry.
func TestSubscriptionFollowsSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const down = "event: freshet.source\ndata: down\nid: 1-0\n\n"
		relay := &puppetRelay{t: t, start: time.Now(), steps: []step{
			{body: open + down + "data: a\nid: 1-1\n\nretry: 25\nid: 1-1~x-0\n\n"},
			{body: open + down + "retry: 25\nid: 1-1~y-0\n\n"},
			{err: errors.New("connection refused")},
			{body: "retry: 5000\n"},
			{status: 204},
		}}
		s := newSubscription(&http.Client{Transport: relay}, "http://relay.test/events/a")
		s.from, s.segments = "state", new(segmentChain)
		s.random = func() float64 { return 0.5 }
		var saw []string
		s.event = func(e sse.Event) error {
			if e.Type != sse.TypeOpen {
				saw = append(saw, string(e.Data))
			}
			return nil
		}
		s.lost = func(err error, _ time.Duration) { saw = append(saw, err.Error()) }
		if err := s.run(t.Context()); !errors.Is(err, errEnded) {
			t.Error(err)
		}
		if diff := cmp.Diff([]string{"down", "a", "connection refused", "the stream ended"}, saw); diff != "" {
			t.Error(diff)
		}
		if diff := cmp.Diff([]string{
			"+0s from=state last=",
			"+25ms from=state&last_event_id=1-1~x-0 last=",
			"+50ms from=state&last_event_id=1-1~y-0 last=",
			"+1.05s from=state&last_event_id=1-1~y-0 last=",
			"+11.05s from=state&last_event_id=1-1~y-0 last=",
		}, relay.asked); diff != "" {
			t.Error(diff)
		}
	})
}
