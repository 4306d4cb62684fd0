package relay

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"freshet/relay/topic"
)

func TestParseStarts(t *testing.T) {
	at := time.Date(2026, 11, 21, 15, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		header, query string
		want          topic.Start
		bad           bool
	}{
		{"", "", topic.Start{}, false},
		{"", "from=live", topic.Start{}, false},
		{"", "from=oldest", topic.Start{From: topic.FromOldest}, false},
		{"", "from=-10", topic.Start{From: topic.FromLast, Last: 10}, false},
		{"", "from=-0", topic.Start{From: topic.FromLast}, false},
		{"", "from=2026-11-21T15:00:00Z", topic.Start{From: topic.FromSince, Since: at}, false},
		{"", "from=2026-11-21T15:00:00.5Z", topic.Start{From: topic.FromSince, Since: at.Add(time.Second / 2)}, false},
		{"", "from=2026-11-21T16:00:00%2B01:00", topic.Start{From: topic.FromSince, Since: at}, false},
		{"", "from=2026-11-21T16:00:00+01:00", topic.Start{From: topic.FromSince, Since: at}, false}, // + is a blank in a query
		{"a", "last_event_id=b&lastEventId=c&from=oldest", topic.Start{After: "a"}, false},
		{"", "last_event_id=b&lastEventId=c&from=oldest", topic.Start{After: "c"}, false}, // a polyfill appended c
		{"", "lastEventId=b&last_event_id=c", topic.Start{After: "c"}, false},
		{"", "lastEventId=b&lastEventId=c&lastEventId=", topic.Start{After: "c"}, false},
		{"", "lastEventID=a%2Fb", topic.Start{After: "a/b"}, false},
		{"", "Last-Event-ID=b", topic.Start{After: "b"}, false},
		{"", "evs_last_event_id=b", topic.Start{After: "b"}, false},
		{"", "from=2026-11-21T16:00:00+0100", topic.Start{From: topic.FromSince, Since: at}, false},
		{"", "from=2026-11-21%2010:00-05", topic.Start{From: topic.FromSince, Since: at}, false},
		{"", "from=1795273200", topic.Start{From: topic.FromSince, Since: at}, false},
		{"", "from=1795273200.5", topic.Start{From: topic.FromSince, Since: at.Add(time.Second / 2)}, false},
		{"", "from=1795273200500", topic.Start{From: topic.FromSince, Since: at.Add(time.Second / 2)}, false},
		{"", "from=5m", topic.Start{}, true},
		{"", "from=--5m", topic.Start{}, true},
		{"", "last_event_id=&lastEventId=c&from=oldest", topic.Start{After: "c"}, false},
		{"", "last_event_id=&from=oldest", topic.Start{From: topic.FromOldest}, false},
		{"ü", "", topic.Start{After: "ü"}, false},
		{"a", "from=nonsense", topic.Start{After: "a"}, false}, // a URL that once was good
		{strings.Repeat("a", 256), "", topic.Start{After: strings.Repeat("a", 256)}, false},
		{strings.Repeat("a", 257), "last_event_id=b", topic.Start{From: topic.FromUnknown}, false},
		{"", "last_event_id=%00&from=oldest", topic.Start{From: topic.FromUnknown}, false},
		{"", "from=10", topic.Start{}, true},
		{"", "from=--1", topic.Start{}, true},
		{"", "from=-", topic.Start{}, true},
		{"", "from=-1.5", topic.Start{}, true},
		{"", "from=-99999999999", topic.Start{}, true},
		{"", "from=yesterday", topic.Start{}, true},
		{"", "from=2026-11-21", topic.Start{}, true},
	} {
		query, err := url.ParseQuery(c.query)
		if err != nil {
			t.Fatal(err)
		}
		starts, problem := parseStarts(lastEventID(http.Header{"Last-Event-Id": {c.header}}, c.query), query, 1)
		if (problem != nil) != c.bad {
			t.Errorf("%q %q: %v", c.header, c.query, problem)
			continue
		}
		if problem != nil && (problem.Status != 400 || problem.Field != "from") {
			t.Errorf("%q: %+v", c.query, problem)
		}
		if problem != nil {
			continue
		}
		got := starts[0]
		if !got.Since.Equal(c.want.Since) {
			t.Errorf("%q: since %v, want %v", c.query, got.Since, c.want.Since)
		}
		got.Since = c.want.Since
		if got != c.want {
			t.Errorf("%q %q: %+v, want %+v", c.header, c.query, got, c.want)
		}
	}
}

func TestParseTimeTakesAnAge(t *testing.T) {
	now := time.Now()
	for s, want := range map[string]time.Duration{"-5m": 5 * time.Minute, "-1h30m": 90 * time.Minute, "-2d": 48 * time.Hour} {
		if got, ok := parseTime(s, now); !ok || now.Sub(got) != want {
			t.Errorf("%s is %v ago (%v), want %v", s, now.Sub(got), ok, want)
		}
	}
}
