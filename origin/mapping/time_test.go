package mapping

import (
	"strings"
	"testing"
	"time"
)

func TestEventTime(t *testing.T) {
	const want = "2026-11-21T15:00:00.25Z"
	for _, c := range []struct{ setting, data, want string }{
		{"{t}", `{"t":"2026-11-21T15:00:00.25Z"}`, want},
		{"{t}", `{"t":"2026-11-21 16:00:00.250+01:00"}`, want},
		{"{t}", `{"t":"2026-11-21t15:00:00.25z"}`, want},
		{"{t}", `{"t":"2026-11-21T20:30:00.250+0530"}`, want},
		{"{t}", `{"t":"2026-11-21 10:00:00.25-05"}`, want},
		{"{t}", `{"t":1795273200}`, "2026-11-21T15:00:00Z"},
		{"{t}", `{"t":1795273200.25}`, want},
		{"{t}", `{"t":1795273200250}`, want},
		{"{t}", `{"t":"1795273200250"}`, want},
		{"{t}", `{"t":1795273200250000}`, want},
		{"{t}", `{"t":1795273200250000000}`, want},
		{"{t}", `{"t":1.79527320025e12}`, want},
		{"{ a.0.t }", `{"a":[{"t":1795273200.25}]}`, want},
		{"{1}", `["tick",1795273200.25]`, want},
		{"{$.t}", `[{"t":1795273200.25},{"t":1795273100},{}]`, want},
		{"{$.t}", `{"t":1795273100} {"t":1795273200.25}`, want},
		{"{t}", `{"t":"2026-11-21T15:00:00"}`, `"t" is neither RFC 3339 with a time zone`},
		{"{t}", `{"t":"0001-01-01T00:00:00Z"}`, `"t" is neither`},
		{"{t}", `{"t":45}`, `"t" is neither`},
		{"{t}", `{"t":"NaN"}`, `"t" is neither`},
		{"{t}", `{"t":20261121150000000000000}`, `"t" is neither`},
		{"{t}", `{"t":null,"u":1}`, `the item has no value at "t" (fields: "t", "u")`},
		{"{$.t}", `[]`, `the message has no value at "t"`},
		{"{t}", `ping`, "not JSON"},
	} {
		times, err := NewEventTime(c.setting)
		if err != nil {
			t.Fatal(err)
		}
		at, err := times.Read([]byte(c.data))
		got := at.UTC().Format(time.RFC3339Nano)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s in %s: got %s, want %s", c.setting, c.data, got, c.want)
		}
	}
}

func TestEventTimeIsOnePlaceholder(t *testing.T) {
	for _, setting := range []string{"time", "{day}T{time}", "{*}", "{a[0]}", "{t", "{}", " "} {
		if _, err := NewEventTime(setting); err == nil || !strings.HasPrefix(err.Error(), "event_time: ") {
			t.Errorf("%q: %v", setting, err)
		}
	}
}

func FuzzEventTime(f *testing.F) {
	f.Add("{t}", `{"t":"2026-11-21T15:00:00Z"}`)
	f.Add("{$.0.t}", `[{"t":1795273200250}] [1]`)
	f.Fuzz(func(t *testing.T, setting, data string) {
		times, err := NewEventTime(setting)
		if err != nil {
			return
		}
		if at, err := times.Read([]byte(data)); err == nil && at.Unix() < minUnixSeconds {
			t.Errorf("it reads %v", at)
		}
	})
}
