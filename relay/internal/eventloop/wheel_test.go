package eventloop

import (
	"testing"

	"pgregory.net/rapid"
)

type alarm = Alarm[int]

// Whatever is set and unset, an alarm fires once, not before it is due and at the next tick that is
// seen; and next never promises more rest than there is.
func TestWheelModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := new(Wheel[int])
		w.now = Tick(rapid.SampledFrom([]uint32{0, 1000, 1<<32 - 5000, 1<<31 - 100}).Draw(rt, "start"))
		alarms := make([]*alarm, 20)
		due := make(map[*alarm]Tick) // the model
		for i := range alarms {
			alarms[i] = &alarm{Owner: i}
		}
		draw := func() *alarm { return rapid.SampledFrom(alarms).Draw(rt, "alarm") }
		after := func() Tick {
			return Tick(rapid.OneOf(rapid.Uint32Range(0, 5), rapid.Uint32Range(0, 3*wheelSlots)).Draw(rt, "after"))
		}
		advance := func(now Tick) {
			w.Advance(now, func(i int) {
				a := alarms[i]
				d, ok := due[a]
				if !ok || d.After(now) {
					rt.Fatalf("fired at %d, due %d, set: %v", now, d, ok)
				}
				delete(due, a)
				if rapid.Bool().Draw(rt, "again") {
					d := now + 1 + after()
					w.Set(a, d)
					due[a] = d
				}
			})
			for a, d := range due {
				if !d.After(now) {
					rt.Fatalf("due %d and not fired at %d (%v)", d, now, a.armed)
				}
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"set": func(rt *rapid.T) {
				a, d := draw(), w.now+1+after()
				w.Set(a, d)
				due[a] = d
			},
			"setBefore": func(rt *rapid.T) {
				a, d := draw(), w.now+1+after()
				w.SetBefore(a, d)
				if old, ok := due[a]; !ok || old.After(d) {
					due[a] = d
				}
			},
			"unset": func(rt *rapid.T) {
				a := draw()
				w.Unset(a)
				delete(due, a)
			},
			"advance": func(rt *rapid.T) { advance(w.now + after()) },
			"next": func(rt *rapid.T) {
				next, ok := w.Next()
				if ok != (len(due) > 0) {
					rt.Fatalf("next: %v with %d alarms", ok, len(due))
				}
				for _, d := range due {
					if next.After(d) {
						rt.Fatalf("next is %d and an alarm is due at %d", next, d)
					}
				}
				if ok && !next.After(w.now) {
					rt.Fatalf("next is %d at %d", next, w.now)
				}
			},
		})
	})
}
