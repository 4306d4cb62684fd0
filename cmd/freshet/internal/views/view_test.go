package views

import (
	"slices"
	"testing"
	"time"

	"freshet/ringbuf"
)

// A program that runs into its time limit needs real time. Its backlog would take over ten minutes, so
// the limits here are generous.
func TestSlowProgramDelaysNoOtherView(t *testing.T) {
	t.Parallel()
	const (
		slow = `{match: a/*, prefix: slow/, transform: '{data: until(. < 0; . + 1)}'}`
		good = `{match: b, prefix: good/}`
	)
	limits := ringbuf.Limits{Events: 4096, Bytes: 1 << 20, Age: time.Hour, Keys: 10}
	r := &rig{t: t, config: load(t, "["+slow+","+good+"]"), rules: ringbuf.Rules{Default: ringbuf.Rule{Limits: limits}}, realTime: true}
	r.start()
	await := func(what string, done func() bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("waited for %s: %+v", what, r.views.Census())
			}
		}
	}
	has := func(topic, event string) func() bool {
		return func() bool { return slices.Contains(r.log(topic), event) }
	}
	r.post("a/stuck", slices.Repeat([]string{"1"}, 1000)...)
	r.post("a/quick", "-1")
	await("another source of the view", has("slow/a/quick", "-1"))

	r.reload("[" + slow + `, {match: b, prefix: good/, every: 1s}]`)
	r.post("b", "1")
	await("another view after a reload", has("good/b", "1"))

	stopped := make(chan bool, 1)
	go func() {
		r.stop()
		stopped <- true
	}()
	await("the shutdown", func() bool { return len(stopped) > 0 })
}
