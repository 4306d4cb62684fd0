package views

import (
	"fmt"
	"testing"
	"time"
)

const merges = `transform: '{key: $key, data: ., remove: $remove, merge: (.whole | not)}'`

func TestEveryKeepsThePatchesThatALaterViewMerges(t *testing.T) {
	const passes = `transform: '{key: $key, data: ., remove: $remove}'`
	for name, views := range map[string]string{
		"directly":          `{match: a, topic: slow, every: 1s}, {match: slow, topic: whole, `,
		"with a program":    `{match: a, topic: slow, every: 1s, ` + passes + `}, {match: slow, topic: whole, `,
		"through a delay":   `{match: a, topic: slow, every: 1s}, {match: slow, topic: b, delay: 1s}, {match: b, topic: whole, `,
		"through a program": `{match: a, topic: slow, every: 1s}, {match: slow, topic: b, ` + passes + `}, {match: b, topic: whole, `,
	} {
		t.Run(name, func(t *testing.T) {
			play(t, "["+views+merges+"}]", func(r *rig) {
				r.post("a", `k={"old":1}`)
				r.post("a", `k={"gone":1}`, `k={"whole":true}`, `k={"a":1}`, `k={"b":1}`, `k={"b":2}`)
				r.post("a", `l={"a":1}`, `l={"whole":true}`)
				r.pass(3 * time.Second)
				r.want("slow", `k={"old":1}`, `k={"whole":true}`, `k={"a":1}`, `k={"b":2}`, `l={"whole":true}`)
				r.want("whole", `k={"old":1}`, `k={"whole":true}`, `k={"whole":true,"a":1}`, `k={"whole":true,"a":1,"b":2}`, `l={"whole":true}`)
			})
		})
	}
}

func TestPatchesThatEveryFindsEvictedAreALoss(t *testing.T) {
	play(t, "[{match: short/x, topic: slow, every: 1m}, {match: slow, topic: whole, "+merges+"}]", func(r *rig) {
		for i := range 20 {
			r.post("short/x", fmt.Sprintf(`k={"f%d":1}`, i))
		}
		r.pass(time.Minute)
		r.wantState("whole", 1, true)
	})
}

func TestMergeThatIsAddedBehindEveryIsMarked(t *testing.T) {
	const every = "[{match: a, topic: slow, every: 1s}"
	play(t, every+"]", func(r *rig) {
		r.post("a", `k={"a":1}`, `k={"b":1}`)
		r.reload(every + ", {match: slow, topic: whole, " + merges + "}]")
		r.wantState("whole", 1, true)
	})
}

func TestOverwrites(t *testing.T) {
	for patches, want := range map[[2]string]bool{
		{`{"a":1}`, `{"a":2,"b":1}`}:           true,
		{`{"a":null}`, `{"a":2}`}:              true,
		{`{"a":{"x":1}}`, `{"a":null}`}:        true,
		{`{"a":{"x":1}}`, `{"a":{"x":2}}`}:     true,
		{`{"a":1}`, `{"b":1}`}:                 false,
		{`{"a":{"x":1}}`, `{"a":{"y":1}}`}:     false,
		{`{"a":null}`, `{"a":{"x":1}}`}:        false,
		{`{"a":1,"b":null}`, `{"a":2,"c":[]}`}: false,
	} {
		if got := overwrites([]byte(patches[1]), []byte(patches[0])); got != want {
			t.Errorf("%s after %s: %v", patches[1], patches[0], got)
		}
	}
}
