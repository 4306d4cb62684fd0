package views

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const strict = `{key: $key, data: map_values(.), remove: $remove}`

func (r *rig) repair(topic string, keys ...string) {
	r.t.Helper()
	var items []string
	for _, key := range keys {
		items = append(items, fmt.Sprintf(`{"topic":%q,"key":%q,"data":{}}`, topic, key))
	}
	if w := r.request("POST", "?snapshot=true", "["+strings.Join(items, ",")+"]"); w.Code != 201 {
		r.t.Fatal(w.Body)
	}
}

// wantStates is wantState for several topics, once checks have reached the end of a chain of views.
func (r *rig) wantStates(keys int, partial bool, topics ...string) {
	r.t.Helper()
	r.pass(10 * time.Second)
	for _, topic := range topics {
		r.wantState(topic, keys, partial)
	}
}

func TestFailedFirstValueIsMarkedThroughARestart(t *testing.T) {
	const views = `[{match: a/*, prefix: b/, transform: '` + strict + `'}, {match: b/*, prefix: c/, every: 1s}]`
	for remedy, keys := range map[string]int{"new={}": 2, "-new={}": 1} {
		t.Run(remedy, func(t *testing.T) {
			play(t, views, func(r *rig) {
				r.post("a/x", "old={}", "new=no object", "old={}")
				r.wantStates(1, true, "b/a/x", "c/b/a/x")
				r.stop()
				r.start()
				r.post("a/x", "old={}")
				r.wantStates(1, true, "b/a/x", "c/b/a/x")
				r.post("a/x", remedy)
				r.wantStates(keys, false, "b/a/x", "c/b/a/x")
			})
		})
	}
}

func TestOutputIsCompleteOnceACorrectedProgramHasWrittenAllKeys(t *testing.T) {
	play(t, `[{match: a, topic: b, transform: 'error'}]`, func(r *rig) {
		var events []string
		for i := range 2 * maxFailed {
			events = append(events, fmt.Sprintf("k%d={}", i))
		}
		r.post("a", events...)
		r.reload(`[{match: a, topic: b, transform: '` + strict + `'}]`)
		r.post("a", events[1:]...)
		r.wantStates(len(events)-1, true, "b")
		r.post("a", events[0])
		r.wantStates(len(events), false, "b")
	})
}

func TestDelayedOutputIsPartialUntilTheMissingKeyIsDue(t *testing.T) {
	play(t, `[{match: a, topic: b, delay: 1h, transform: '`+strict+`'}]`, func(r *rig) {
		r.post("a", "k=no object")
		r.pass(30 * time.Minute)
		r.post("a", "k={}")
		r.pass(30 * time.Minute)
		r.wantStates(0, true, "b")
		r.pass(30 * time.Minute)
		r.wantStates(1, false, "b")
	})
}

// The other sources are not held up meanwhile, even after the list has evicted the mark.
func TestListIsPartialWhileItLacksASourceThatFails(t *testing.T) {
	const views = `[{match: a/*, topic: short/list, transform: '{key: $topic, data: map_values(.), merge: (.whole | not)}'},
		{match: short/list, prefix: copy/}]`
	for name, remedy := range map[string]func(*rig) (keys int){
		"value":   func(r *rig) int { r.post("a/bad", `{"whole":true}`); return 4 },
		"end":     func(r *rig) int { r.end("a/bad", false); return 3 },
		"erasure": func(r *rig) int { r.end("a/bad", true); return 3 },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, views, func(r *rig) {
				r.post("a/quiet", `{"a":1}`)
				r.post("a/busy", `{"a":1}`)
				r.post("a/bad", "no object")
				for range 20 {
					r.post("a/busy", `{"b":1}`)
				}
				r.post("a/new", `{"a":1}`)
				r.wantStates(3, true, "short/list", "copy/short/list")
				r.wantStates(remedy(r), false, "short/list", "copy/short/list")
				if errors := r.views.Census()[0].Errors; errors[reasonWithheld] > 0 {
					r.t.Errorf("errors: %v", errors)
				}
			})
		})
	}
}

func TestListsAndNamedTopicsLackTheKeysThatASourceLostUnread(t *testing.T) {
	const views = `[{match: few/*, topic: list, transform: 'select($key == "lost") | {key: $topic, data: .}'},
		{match: few/*, topic: all},
		{match: few/*, prefix: by-, transform: '{topic: "by-name", key: $key, data: ., remove: $remove}'}]`
	play(t, "[]", func(r *rig) {
		r.post("few/x", "lost={}")
		for range 8 {
			r.post("few/x", "a={}", "b={}")
		}
		r.pass(time.Minute)
		r.reload(views)
		r.post("few/x", "a={}", "b={}")
		r.wantStates(0, true, "list")
		r.wantStates(2, true, "all", "by-name")
		r.repair("few/x", "lost", "a")
		r.wantStates(1, false, "list")
		r.wantStates(2, false, "by-name")
	})
}

func TestPatchWhoseWholeValueFellIntoAGapIsMarkedAfterARestart(t *testing.T) {
	play(t, merging, func(r *rig) {
		r.post("p/whole", `k={"whole":true}`, "gap", `k={"whole":true}`)
		r.post("p/patches", `k={"a":1}`, "gap", `k={"whole":true}`)
		r.pass(time.Minute)
		r.stop()
		r.start()
		r.post("p/whole", `new={"whole":true}`, `new={"a":1}`)
		r.wantState("w/p/whole", 2, false)
		r.post("p/whole", `lost={"a":1}`)
		r.wantState("w/p/whole", 3, true)
		r.post("p/patches", `new={"a":1}`)
		r.wantState("w/p/patches", 2, false)
	})
}
