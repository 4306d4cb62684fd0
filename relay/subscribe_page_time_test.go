package relay

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// timesOfPage returns the keys of a page's events with their times, and whether it is truncated.
func timesOfPage(t *testing.T, r *Relay, query string) string {
	t.Helper()
	var page struct {
		Events    []struct{ Key, Time string }
		Truncated *bool
	}
	w := ask(r, "GET", "/events?format=json&"+query, "")
	if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil {
		t.Fatal(err, w.Body)
	}
	text := strings.ReplaceAll(fmt.Sprint(page.Events), "2000-01-01T", "")
	if page.Truncated != nil {
		text += fmt.Sprint(" truncated: ", *page.Truncated)
	}
	return text
}

func TestTimesOfAPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, Config{Topics: Topics{Events: 2, Age: time.Hour}})
		publishKeys(t, r, "whole", "x")
		for _, key := range []string{"a", "b", "c"} {
			publishKeys(t, r, "q", key)
			time.Sleep(time.Minute + 50*time.Millisecond)
		}
		const a, b, c, x = "{a 00:00:00.000Z}", "{b 00:01:00.050Z}", "{c 00:02:00.100Z}", "{x 00:00:00.000Z}"
		want := func(query, want string) {
			t.Helper()
			if got := timesOfPage(t, r, query); got != want {
				t.Errorf("%s: got %s, want %s", query, got, want)
			}
		}
		want("topic=q&from=state", "["+a+" "+b+" "+c+"]") // the log has evicted a
		want("topic=q&from=oldest", "["+b+" "+c+"]")
		want("topic=q&from=-10", "["+b+" "+c+"]")
		want("topic=q&from=-1h", "["+b+" "+c+"] truncated: true")
		want("topic=q&from=-1h&keys=c&every=1s&control=off", "["+c+"] truncated: true")
		want("topic=q&from=2000-01-01T00:01:00.049Z", "["+b+" "+c+"] truncated: true")
		want("topic=q&from=2000-01-01T00:01:00.050Z", "["+b+" "+c+"]")
		want("topic=q&from=-90s", "["+c+"]")
		want("topic=whole&from=-1h", "["+x+"]")
		want("topic=empty&from=-1h", "[]")
		want("topic=whole&topic=q&from=-1h", "["+x+" "+b+" "+c+"] truncated: true")

		time.Sleep(2 * time.Hour) // all events are too old
		want("topic=q&from=-3h", "[] truncated: true")
		want("topic=q&from=2000-01-02T00:00:00Z", "[]")
	})
}
