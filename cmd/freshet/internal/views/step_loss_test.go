package views

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

const naming = `[{match: p/*, prefix: m/, transform: '{topic: "m/\(.id // $topic)", key: "k", data: (.patch | map_values(.)), merge: true, end: (.end == true)}'}]`

func TestLossReachesNamedTopicsAfterRestart(t *testing.T) {
	for _, loss := range []string{"gap", `{"id":1,"patch":"no object"}`} {
		t.Run(loss, func(t *testing.T) {
			play(t, naming, func(r *rig) {
				r.post("p/x", `{"id":1,"patch":{"a":1}}`, `{"id":2,"patch":{"a":1},"end":true}`)
				r.post("p/y", `{"patch":{"a":1}}`)
				r.pass(10 * time.Second)
				r.stop()
				r.start()
				r.post("p/x", loss, loss, `{"id":1,"patch":{"b":1}}`, `{"id":3,"patch":{"b":1}}`)
				r.pass(2 * time.Second)
				r.post("p/x", `{"id":4,"patch":{"a":1}}`)
				r.want("m/1", `k={"a":1}`, "gap")
				r.want("m/2", `k={"a":1}`, "end")
				r.want("m/3", "gap", `k={"b":1}`, "gap") // it begins in the backlog
				r.want("m/4", `k={"a":1}`)
				r.want("m/p/y", `k={"a":1}`) // only its own source has written there
			})
		})
	}
}

func TestLossOfASourceThatStraysReachesAllAfterRestart(t *testing.T) {
	play(t, strings.TrimSuffix(naming, "]")+`, {match: p/*, topic: list, transform: '{key: (.id // $topic), data: 1}'}]`, func(r *rig) {
		r.post("p/x", `{"id":"p/y","patch":{"a":1}}`)
		r.pass(10 * time.Second)
		r.stop()
		r.start()
		r.post("p/x", "gap")
		r.wantState("m/p/y", 1, true)
		r.wantState("list", 1, true)
	})
}

func TestListMarksTheFirstPatchAfterALossAcrossRestart(t *testing.T) {
	play(t, `[{match: a/*, topic: list, transform: '{key: $topic, data: ., merge: true}'}]`, func(r *rig) {
		r.post("a/x", "gap")
		r.pass(time.Minute)
		r.stop()
		r.start()
		r.post("a/y", `{"a":1}`)
		r.wantState("list", 1, false)
		r.post("a/x", `{"b":1}`)
		r.wantState("list", 2, true)
	})
}

func TestTextOfAProgramDecidesNothing(t *testing.T) {
	for _, program := range []string{`{key: $topic, data: .}`, `{key: $topic, data: .} # merge by key`, `{data: ., ("k" + "ey"): "\($topic)"}`} {
		t.Run(program, func(t *testing.T) {
			play(t, "[]", func(r *rig) {
				r.post("a/quiet", "k=1", "k=2")
				r.pass(time.Second)
				r.reload(`[{match: a/*, topic: list, transform: '` + program + `'}]`)
				r.post("a/x", "k=1", "gap", "k=2")
				r.want("list", "a/quiet=2", "a/x=1", "gap", "a/x=2")
				r.wantState("list", 2, false)
			})
		})
	}
}

func TestStartReplaysWhatTheStateLacks(t *testing.T) {
	play(t, "[]", func(r *rig) {
		r.post("a/patches", `i={"key":"k","data":{"a":1},"merge":true}`, `i={"key":"k","data":{"b":1},"merge":true}`)
		r.post("a/unkeyed", `{"key":"k","data":{"a":1}}`)
		r.pass(time.Second)
		r.reload(`[{match: a/*, prefix: b/, transform: .}]`)
		r.post("a/unkeyed", `{"key":"k","data":{"b":1},"merge":true}`)
		r.want("b/a/patches", `k={"a":1}`, `k={"a":1,"b":1}`)
		r.want("b/a/unkeyed", `k={"a":1}`, `k={"a":1,"b":1}`)
	})
}

func TestMergeAlways(t *testing.T) {
	play(t, `[{match: a, topic: b, transform: '{key: "k", data: ., merge: "always"}'}]`, func(r *rig) {
		r.post("a", `{"a":1}`, "gap", `{"b":1}`)
		r.want("b", `k={"a":1}`, "gap", `k={"a":1,"b":1}`)
	})
}

func TestEventsWithoutItemsAreCounted(t *testing.T) {
	play(t, `[{match: a, topic: b, transform: 'select(. > 1) | {data: .}'}]`, func(r *rig) {
		r.post("a", "0", "1", "2")
		if c := r.views.Census()[0]; c.Empty != 2 || c.Events != 1 {
			r.t.Errorf("census: %+v", c)
		}
	})
}

// One source's repair must not hide that the list lacks the keys of others.
func TestRepairLeavesAListPartialThatLacksKeys(t *testing.T) {
	play(t, "[{match: a/*, topic: few/list, transform: '{key: $topic, data: .}'}]", func(r *rig) {
		for _, topic := range []string{"a/1", "a/2", "a/3"} {
			r.post(topic, "k=1")
		}
		r.post("a/3", "gap")
		if w := r.request("POST", "?snapshot=true", `[{"topic":"a/3","key":"k","data":"2"}]`); w.Code != 201 {
			r.t.Fatal(w.Body)
		}
		r.pass(time.Second)
		r.wantState("few/list", 2, true)
		r.end("a/1", false)
		r.wantState("few/list", 2, false)
	})
}

func TestWithheldPatchStaysWithheldAtARestart(t *testing.T) {
	play(t, strings.Replace(merging, "prefix:", "delay: 10s, prefix:", 1), func(r *rig) {
		r.post("p/x", `k={"a":1}`, "gap")
		r.pass(time.Minute)
		r.post("p/x", `l={"whole":true}`) // the first record after the restart is here, and the next is far
		r.post("p/x", `k={"old":1}`)
		r.stop()
		r.start()
		r.post("p/x", `k={"whole":true}`)
		r.pass(10500 * time.Millisecond)
		r.stop()
		r.start()
		r.want("w/p/x", `k={"a":1}`, "gap", `l={"whole":true}`, `k={"whole":true}`)
	})
}

func TestOutputLacksTheKeysThatItsSourceLostUnseen(t *testing.T) {
	const views = `[{match: few/*, prefix: b/, delay: 2s}, {match: b/*, prefix: c/, every: 1s},
		{match: c/*, prefix: d/, transform: '{key: $key, data: ., remove: $remove}'}]`
	for name, initial := range map[string]string{"evicted": views, "added": "[]"} {
		t.Run(name+"BeforeRestart", func(t *testing.T) {
			play(t, initial, func(r *rig) {
				want := func(partial bool) {
					t.Helper()
					r.pass(time.Minute)
					for _, topic := range []string{"b/few/x", "c/b/few/x", "d/c/b/few/x"} {
						r.wantState(topic, 2, partial)
					}
				}
				r.post("few/x", "lost=1")
				for range 8 {
					r.post("few/x", "a=1", "b=1")
				}
				r.pass(time.Minute)
				r.reload(views)
				r.config = load(r.t, views)
				r.pass(time.Minute)
				r.post("few/x", "a=2", "b=2")
				want(true)
				r.stop()
				r.start()
				want(true)
				if w := r.request("POST", "?snapshot=true", `[{"topic":"few/x","key":"a","data":3},{"topic":"few/x","key":"b","data":3}]`); w.Code != 201 {
					r.t.Fatal(w.Body)
				}
				want(false)
			})
		})
	}
}

func TestOutputIsCompleteAfterARepairThatWasEvicted(t *testing.T) {
	play(t, "[{match: few/*, prefix: b/, delay: 2s}]", func(r *rig) {
		flood := func() {
			for range 8 {
				r.post("few/x", "a=1", "b=1")
			}
			r.pass(time.Minute)
		}
		r.post("few/x", "lost=1")
		flood()
		r.wantState("b/few/x", 2, true)
		if w := r.request("POST", "?snapshot=true", `[{"topic":"few/x","key":"a","data":3}]`); w.Code != 201 {
			r.t.Fatal(w.Body)
		}
		flood()
		r.wantState("b/few/x", 2, false)
	})
}

func TestLostFirstPatchIsMarkedLongAfterARestart(t *testing.T) {
	play(t, `[{match: a, topic: b, transform: '{key: $key, data: map_values(.), remove: $remove, merge: true}'}]`, func(r *rig) {
		r.post("a", "k=no object", "gone=no object", "-gone={}")
		r.pass(time.Minute)
		r.stop()
		r.start()
		r.post("a", `other={"a":1}`, `gone={"a":1}`)
		r.wantStates(2, true, "b") // it lacks k
		r.post("a", `k={"b":1}`)
		r.wantStates(3, true, "b")
		r.post("a", "-k={}", `k={"c":1}`)
		r.wantStates(3, false, "b")
	})
}

func TestMergeBehindACopyThatSkippedPatches(t *testing.T) {
	const copies = "[{match: a/*, prefix: b/}, {match: b/*, prefix: c/}, {match: a/*, topic: all}"
	const merge = `transform: '{key: $key, data: ., merge: true}'}`
	play(t, "[]", func(r *rig) {
		r.post("a/cut", `k={"a":1}`, `k={"b":1}`)
		r.post("a/whole", `l={"a":1}`)
		r.pass(time.Minute)
		r.reload(copies + "]")
		r.post("a/whole", `l={"b":1}`)
		r.pass(time.Minute)
		r.reload(copies + ", {match: c/*, prefix: d/, " + merge + ", {match: b/*, prefix: late/, delay: 1h, " + merge +
			", {match: all, topic: merged, " + merge + "]")
		r.pass(time.Hour)
		for _, prefix := range []string{"d/c/b/", "late/b/"} {
			r.want(prefix+"a/cut", `k={"b":1}`, "gap")
			r.want(prefix+"a/whole", `l={"a":1}`, `l={"a":1,"b":1}`)
		}
		r.wantState("merged", 2, true)
	})
}

// The successor withholds the first patch, and so ends its step before the event that conflation kept.
func TestConflatedRemovalIsNotRepeatedAtARestart(t *testing.T) {
	const views = `[{match: a, topic: b, every: 1s, transform: '{key: $key, data: ., remove: $remove, merge: true}'}]`
	play(t, "[]", func(r *rig) {
		r.post("a", `k={"a":1}`, "-k={}")
		r.stop()
		r.start()
		r.post("a", `k={"b":1}`, "gap")
		r.pass(time.Second)
		r.reload(views)
		before := r.log("b")

		r.repeat(views)
		r.want("b", before...)
		r.wantState("b", 1, true)
	})
}

// repeat has the view from a to b repeat all events, as after a crash with its record at the beginning.
func (r *rig) repeat(views string) {
	r.reload("[]")
	in, err := r.node.Inspect(r.t.Context(), "a")
	r.must(err)
	old := record{at: in.Ring.Before(ringbuf.Cursor{})}.body("a -> b")
	_, _, _, err = r.node.Commit(r.t.Context(), agree.CursorLog+"a", "", 0, []ringbuf.Entry{{Body: old}})
	r.must(err)
	r.reload(views)
	r.pass(time.Minute)
}

// The removal has replaced the last value. The successor repeats the repair between the two, and so commits it.
func TestEndedSourceStaysOutOfAConflatedList(t *testing.T) {
	const views = `[{match: a, topic: b, every: 1s, transform: '{key: $topic, data: .}'}]`
	play(t, views, func(r *rig) {
		r.post("a", "k=1", "reset", "k=1")
		r.pass(time.Minute)
		r.post("a", "k=2")
		r.post("a", "k=3")
		r.end("a", false)
		r.pass(time.Minute)
		r.want("b", "a=1", "a=2", "-a=3")
		r.repeat(views)
		r.wantState("b", 0, false)
	})
}

// The first source's gap stands for both, and is not committed yet when the second source's patch is due.
func TestPatchIsWithheldBehindAnotherSourcesGap(t *testing.T) {
	play(t, naming, func(r *rig) {
		const sources = 20
		for i := range sources {
			r.post(fmt.Sprint("p/", i), fmt.Sprintf(`{"id":%d,"patch":{"a":1}}`, i))
		}
		r.reload("[]") // so that they are ready at once
		for i := range sources {
			r.post(fmt.Sprint("p/", i), "gap", fmt.Sprintf(`{"id":%d,"patch":{"b":1}}`, i))
		}
		r.reload(naming)
		for i := range sources {
			r.want(fmt.Sprint("m/", i), `k={"a":1}`, "gap")
		}
	})
}

func TestPatchOfAKeyThatWasLostUnseenIsMarkedAfterARestart(t *testing.T) {
	const program = `{topic: "m/\($key)", key: "k", data: ., merge: true}`
	play(t, `[{match: few/*, prefix: m/, delay: 2s, transform: '`+program+`'}]`, func(r *rig) {
		r.post("few/x", `lost={"a":1}`)
		for range 8 {
			r.post("few/x", "a={}", "b={}")
		}
		r.pass(time.Minute)
		r.stop()
		r.start()
		r.post("few/x", `lost={"b":1}`)
		r.pass(time.Minute)
		r.want("m/lost", `k={"b":1}`, "gap")
	})
}

// A crash loses the records that are not committed yet. A successor that repeated the withheld patch would
// take it for the first of a new key.
func TestListRemovesAnEndedSourceAfterItsWithheldPatchIsRecorded(t *testing.T) {
	play(t, `[{match: a/*, topic: list, transform: '{key: $topic, data: ., merge: true}'}]`, func(r *rig) {
		r.post("a/x", `{"a":1}`, "gap")
		r.post("a/x", `{"b":1}`)
		r.end("a/x", false)
		r.want("list", `a/x={"a":1}`, "gap", `-a/x={"a":1}`)
		cursors, err := r.node.Inspect(r.t.Context(), agree.CursorLog+"a/x")
		r.must(err)
		newest, _ := cursors.Ring.Newest("a/* -> list")
		if rec, _ := parseRecord(newest.Body); rec.at.Seq != 3 {
			r.t.Errorf("the record is at %v, before the withheld patch", rec.at)
		}
	})
}
