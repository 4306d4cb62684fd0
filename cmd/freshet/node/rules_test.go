package node

import (
	"testing"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/ringbuf"
)

func TestTopicRules(t *testing.T) {
	c, err := config.Load(config.Layers{Environ: []string{
		"FRESHET_TOPICS_IDS=relay", "FRESHET_TOPICS_EVENTS=7",
		`FRESHET_TOPICS_RULES=[{match: a/b, priority: high}, {match: a/*, events: 1, bytes: 2KiB, age: 30d,
		  keys: 0, ended: 5s, coalesce: 6ms, compress_window: 7KiB, priority: low, ids: origin}]`,
	}})
	if err != nil {
		t.Fatal(err)
	}
	rules := reloadedRules(config.Default().Topics, c.Topics)
	usual := ringbuf.Limits{Events: 4096, Bytes: 1 << 20, Age: 24 * time.Hour, Keys: 1024}
	for topic, want := range map[string]ringbuf.Rule{
		"a":   {Limits: usual, Ended: time.Hour, RelayIDs: true},
		"a/b": {Match: "a/b", Limits: usual, Ended: time.Hour, RelayIDs: true, Priority: ringbuf.High},
		"a/b/c": {
			Match: "a/*", Limits: ringbuf.Limits{Events: 1, Bytes: 2 << 10, Age: 720 * time.Hour},
			Ended: 5 * time.Second, Coalesce: 6 * time.Millisecond, Window: 7 << 10, Priority: ringbuf.Low,
		},
	} {
		if got := *rules.For(topic); got != want {
			t.Errorf("%s: %+v, want %+v", topic, got, want)
		}
	}
}
