package agree

import "testing"

func TestFeedHasHalfOfALogOnItsWay(t *testing.T) {
	usual := Limits{Events: 4096, Bytes: 1 << 20}
	for name, c := range map[string]struct {
		feed         string
		events, size int
		limits       Limits
		isFull       bool
	}{
		"a quarter of the events":    {"f", 1024, 10, usual, false},
		"two quarters of the events": {"f", 2048, 10, usual, true},
		"a quarter of the bytes":     {"f", 4, 60 << 10, usual, false},
		"two quarters of the bytes":  {"f", 8, 60 << 10, usual, true},
		"a publisher":                {"", 4096, 10, usual, false},
		"a short log":                {"f", 100, 10, Limits{Events: 1}, false},
		"no limits":                  {"f", 4096, 1000, Limits{}, false},
	} {
		entries := make([]Entry, c.events)
		for i := range entries {
			entries[i] = Entry{Feed: FeedMark{Name: c.feed}, Body: make([]byte, c.size)}
		}
		b := outbox{flight: []batch{{parts: [][]Entry{entries[:c.events/2]}}, {parts: [][]Entry{entries[c.events/2:]}}}}
		if got := b.feedFillsWindow(c.limits); got != c.isFull {
			t.Errorf("%s: full: %t", name, got)
		}
	}
}
