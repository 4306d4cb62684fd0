package feeds

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/trace"
	"freshet/origin/sse"
)

// feedGauge returns a metric of the feeds, or NaN if it is absent.
func (s *stage) feedGauge(name string) float64 {
	synctest.Wait()
	families, err := s.counts.Gather()
	if err != nil {
		s.t.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() == "freshet_feed_"+name {
			return family.GetMetric()[0].GetGauge().GetValue()
		}
	}
	return math.NaN()
}

func (s *stage) wantGauge(name string, want float64) {
	s.t.Helper()
	if got := s.feedGauge(name); fmt.Sprintf("%.1f", got) != fmt.Sprintf("%.1f", want) {
		s.t.Errorf("%s is %v, want %v", name, got, want)
	}
}

// A stallingSink takes eight seconds for the event "slow".
type stallingSink struct{ sink }

func (s stallingSink) Append(ctx context.Context, topic string, events []sse.Event) (int, string, error) {
	if string(events[0].Data) == "slow" {
		time.Sleep(8 * time.Second)
	}
	return s.sink.Append(ctx, topic, events)
}

func TestViewersOfALateFeedAreToldAtOnce(t *testing.T) {
	for _, feed := range []string{`url: "http://o/", topic: t`, `template: "http://o/{topic}"`} {
		play(t, "feeds: [{"+feed+"}]", func(s *stage) {
			viewer := make(chan *listener)
			go func() { viewer <- s.Listen("t", "") }()
			request := s.origin.WantRequest("")
			for source := range s.feeds.configured.Load().settings {
				recording := source.Sink.(recordingSink)
				source.Sink = recordingSink{stallingSink{recording.sink}, recording.Recorder}
			}
			p := request.Open().Data("quick")
			l := <-viewer
			p.Data("slow")
			time.Sleep(5 * time.Second)
			l.WantSources()
			s.wantGauge("lag_seconds", 5)
			time.Sleep(100 * time.Millisecond)
			l.WantSources(`"down"`)
			s.wantGauge("outages", 1)
			s.wantGauge("late_outages", 1)
			if f := s.feeds.Trace(trace.Query{Topic: "t"}, "r")[0]; f.Status != "down" || !f.IsLate || f.Lag != 5.1 {
				t.Errorf("the trace has %+v", f)
			}
			time.Sleep(2900 * time.Millisecond)
			l.WantSources(`"up"`)
			s.wantGauge("lag_seconds", 0)
			s.wantGauge("late_outages", 0)
			p.WantClosed(false)
			l.Leave()
		})
	}
}

func TestEventDelayIsTheLeastOfTenSeconds(t *testing.T) {
	for settings, message := range map[string]string{
		`event_time: "{t}"`: `{"t":%d}`,
		`event_time: "{t}", each: items, event_key: "{k}"`:                        `{"items":[{"k":"old","t":200000000},{"k":"new","t":%d}]}`,
		`event_time: "{$.t}", each: items`:                                        `{"t":%d,"items":[{},{}]}`,
		`event_time: "{at}", transform: '{data: {at: .t}}'`:                       `{"t":%d}`,
		`event_time: "{t}", event_key: "{k}", updates: merge, idle_timeout: "1h"`: `{"k":1,"t":%d}`,
	} {
		play(t, `feeds: [{url: "http://o/", topic: t, `+settings+`}]`, func(s *stage) {
			p := s.origin.WantRequest("").Open()
			send := func(age time.Duration) { p.Data(fmt.Sprintf(message, time.Now().Add(-age).UnixMilli())) }
			s.wantGauge("event_delay_seconds", math.NaN())
			send(time.Minute)
			s.wantGauge("event_delay_seconds", 60)
			send(2 * time.Second)
			time.Sleep(9 * time.Second)
			send(time.Hour)
			s.wantGauge("event_delay_seconds", 2)
			time.Sleep(time.Second)
			s.wantGauge("event_delay_seconds", 3600)
			time.Sleep(30 * time.Second)
			p.Data(`{"k":1,"items":[{"k":1}]}`) // as a patch, it inherits an old time
			s.wantGauge("event_delay_seconds", 3600)
			time.Sleep(30 * time.Second)
			s.wantGauge("event_delay_seconds", math.NaN())
			s.wantGauge("outages", 0)
		})
	}
}

func TestEventTimeMakesNoMapping(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, event_time: "{t}"}]`, func(s *stage) {
		l := s.Listen("t", "")
		s.origin.WantRequest("").Open().Send("id: a\ndata: text\n\nid: b\ndata: [1, 2]\n\n")
		l.Want("a text", "b [1, 2]")
	})
}

func TestUnchangedItemsOfAPollHaveNoDelay(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, poll: 20s, event_key: "{k}", event_time: "{t}"}]`, func(s *stage) {
		body := fmt.Sprintf(`[{"k":1,"t":%d}]`, time.Now().Unix()-7)
		s.Poll(body)
		time.Sleep(time.Millisecond * 10)
		s.wantGauge("event_delay_seconds", 7)
		for range 4 { // until the first delay is no longer kept
			s.Poll(body)
			time.Sleep(time.Second)
		}
		s.wantGauge("event_delay_seconds", math.NaN())
	})
}

func TestTrialShowsEventTimes(t *testing.T) {
	feeds, err := config.LoadFeeds(writeConfig(t, `{url: "http://o/", topic: t, event_time: "{t}"}`), nil)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var notes []string
		trial := Trial{
			Feed: feeds[0], Sample: strings.NewReader(`{"t":"1999-12-31T23:59:00Z"} {"t":946684801} {"time":1}`),
			Event: func(sse.Event) {}, Note: func(label, text string) { notes = append(notes, label+": "+text) },
		}
		want := []string{
			"event_time: 1999-12-31T23:59:00Z, 1m0s ago", "event_time: 2000-01-01T00:00:01Z, 1s in the future",
			`event_time: the item has no value at "t" (fields: "time")`,
		}
		if err := trial.Run(t.Context()); err != nil || !slices.Equal(notes, want) {
			t.Errorf("got %q, %v", notes, err)
		}
	})
}
