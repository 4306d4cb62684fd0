package views

import (
	"testing"
	"time"
)

const passing = `transform: '{key: $key, data: ., remove: $remove}'`

func TestHarmlessGapLeavesNoMark(t *testing.T) {
	const views = `[{match: a/*, prefix: b/, ` + passing + `},
		{match: a/*, prefix: late/, delay: 5s, ` + passing + `},
		{match: a/*, prefix: slow/, every: 3s, ` + passing + `},
		{match: b/*, prefix: c/, ` + passing + `},
		{match: a/*, topic: wide, transform: '{key: "\($topic) \($key)", data: ., remove: $remove}'},
		{match: a/*, topic: list, transform: 'select($key == "over") | {key: $topic, data: .}'},
		{match: a/*, prefix: named/, transform: '{topic: "named/\($key)/\($topic)", key: "k", data: ., remove: $remove}'}]`
	play(t, views, func(r *rig) {
		r.post("a/x", "over=1", "live=1", "gone=1")
		r.post("a/y", "over=1")
		r.pass(time.Minute)
		for range 2 {
			r.post("a/x", "harmless")
			r.post("a/y", "harmless")
			r.post("a/x", "live=2", "-gone=1")
			r.wantState("b/a/x", 2, true)
			r.wantStates(2, false, "b/a/x", "late/a/x", "slow/a/x", "c/b/a/x", "list")
			r.wantStates(3, false, "wide")
			r.wantStates(1, false, "named/over/a/x", "named/over/a/y", "named/live/a/x")
		}
		r.want("b/a/y", "over=1", "gap", "over=1", "gap", "over=1")
	})
}

// A lost event may have passed the filter. The conflated copy has the new value long after the gap.
func TestHarmlessGapKeepsTheMarkOfAFilteredValue(t *testing.T) {
	const goals = `transform: 'select(.goal) | {key: $key, data: .goal}'`
	play(t, `[{match: a, topic: b, `+goals+`}, {match: a, topic: slow, every: 5s}, {match: slow, topic: c, `+goals+`}]`, func(r *rig) {
		r.post("a", `same={"goal":1}`, `changed={"goal":1}`)
		r.pass(time.Minute)
		r.post("a", "harmless")
		r.pass(time.Second)
		r.post("a", `changed={}`)
		r.wantStates(2, true, "b", "c")
		r.want("b", "same=1", "changed=1", "gap", "same=1")
		r.want("c", "same=1", "changed=1", "gap", "same=1")
	})
}

func TestHarmlessGapRepeatsOnlyValuesThatHold(t *testing.T) {
	for name, c := range map[string]struct {
		program      string
		events, want []string
	}{
		"no item without a key": {`{data: .}`, []string{"k=1", "harmless"}, []string{"1", "gap"}},
		"no patch":              {`{key: $key, data: ., merge: true}`, []string{"k={}", "harmless"}, []string{"k={}", "gap"}},
		"no older value":        {`select(. > 0) | {key: "last", data: .}`, []string{"k=1", "l=2", "l=0", "harmless"}, []string{"last=1", "last=2", "gap"}},
		"no outdated value":     {`{key: $key, data: .}`, []string{"k=1", "gap", "l=1", "harmless"}, []string{"k=1", "gap", "l=1", "gap", "l=1"}},
		"none after a failure":  {`{key: "last", data: (. + 0)}`, []string{"k=1", "harmless", "l={}"}, []string{"last=1", "gap", "gap", "gap"}},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, `[{match: a, topic: b, transform: '`+c.program+`'}]`, func(r *rig) {
				r.post("a", c.events...)
				r.pass(time.Minute)
				r.want("b", c.want...)
			})
		})
	}
}

func TestConfirmationOutlastsARestart(t *testing.T) {
	play(t, `[{match: a, topic: b, `+passing+`}]`, func(r *rig) {
		r.post("a", "k=1")
		r.pass(time.Minute)
		r.post("a", "harmless")
		r.pass(time.Second)
		r.stop()
		r.start()
		r.pass(time.Minute)
		r.want("b", "k=1", "gap", "k=1")
	})
}

func TestRepeatedConfirmationAddsNothing(t *testing.T) {
	const views = `[{match: a, topic: b, transform: '{key: $key, data: (. + 0)}'}]`
	play(t, views, func(r *rig) {
		r.post("a", "k=1", "l=1", "harmless", "l=2")
		r.pass(time.Minute)
		r.repeat(views)
		r.want("b", "k=1", "l=1", "gap", "l=2", "k=1")

		r.post("a", "l={}") // a later loss, whose marks must stay
		r.repeat(views)
		r.want("b", "k=1", "l=1", "gap", "l=2", "k=1", "gap")
	})
}

func TestEndFollowsTheConfirmation(t *testing.T) {
	play(t, `[{match: a/*, prefix: b/, `+passing+`}]`, func(r *rig) {
		r.post("a/x", "k=1", "harmless")
		r.end("a/x", false)
		r.pass(time.Minute)
		r.want("b/a/x", "k=1", "gap", "k=1", "end")
	})
}
