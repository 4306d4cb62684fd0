package node

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/ringbuf"
)

func TestTopicRules(t *testing.T) {
	c, err := config.Load(config.Layers{Environ: []string{
		"FRESHET_TOPICS_IDS=relay", "FRESHET_TOPICS_EVENTS=7",
		`FRESHET_TOPICS_RULES=[{match: a/b, priority: high}, {match: a/*, events: 1, bytes: 2KiB, age: 30d,
		  keys: 0, key_ttl: 4s, ended: 5s, coalesce: 6ms, compress_window: 7KiB, priority: low, ids: origin,
		  event_timeout: 8s}]`,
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
			KeyTTL: 4 * time.Second, Ended: 5 * time.Second, Coalesce: 6 * time.Millisecond, Window: 7 << 10, Priority: ringbuf.Low,
			EventTimeout: 8 * time.Second,
		},
	} {
		if got := *rules.For(topic); got != want {
			t.Errorf("%s: %+v, want %+v", topic, got, want)
		}
	}
}

// A reload changes the rule of an existing topic and the memory limit.
func TestReloadRules(t *testing.T) {
	t.Parallel()
	n := startMember(t, "a", nil)
	for _, key := range []string{"a", "b", "c"} {
		n.testPublish(t, "quotes?key="+key, key)
	}
	r := &reloader{node: n.Node, level: new(slog.LevelVar), current: config.Default()}
	r.layers.Environ = []string{"FRESHET_TOPICS_RULES=[{match: quotes, events: 1, keys: 2}]", "FRESHET_LIMITS_MEMORY=2MiB"}
	if done, err := r.reload(); err != nil || ListKeys(done.Changed) != "topics.rules, limits.memory" {
		t.Fatalf("the reload gave %+v, %v", done, err)
	}
	for i := range 30 {
		n.testPublish(t, fmt.Sprint("large/", i), strings.Repeat("x", 100<<10))
	}
	if usage := n.member.Usage(); usage.Bytes > 2<<20 || usage.Evictions == 0 {
		t.Errorf("with 2 MiB of memory, the usage is %+v", usage)
	}
	response, err := http.Get(n.URL() + "/events/quotes?from=state&format=json")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var page struct {
		Events  []struct{ Key string }
		Partial any
	}
	if err := json.NewDecoder(response.Body).Decode(&page); err != nil || fmt.Sprint(page) != "{[{b} {c}] true}" {
		t.Errorf("the state is %+v, %v; want b and c, partial", page, err)
	}
	_, _, metrics := n.testAdmin(t, "/metrics")
	for _, line := range []string{"freshet_relay_partial_topics 1", `freshet_relay_state_losses_total{limit="topics.keys"} 1`} {
		if !strings.Contains(metrics, line+"\n") {
			t.Errorf("the metrics lack %s", line)
		}
	}
}
