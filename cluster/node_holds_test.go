package cluster

import (
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/agree"
)

func TestHoldsAreCounted(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	onNetwork(t, 3, func(t *testing.T, c *testCluster) {
		r := c.relays[0]
		want := func(when string, count int) {
			t.Helper()
			time.Sleep(time.Minute) // longer than Linger
			wanted := map[string]int{}
			if count > 0 {
				wanted["t"] = count
			}
			holds, err := r.Holds(t.Context())
			if err != nil || !maps.Equal(holds, wanted) {
				t.Fatalf("%s: holds %v, %v; want %v", when, holds, err, wanted)
			}
			in, err := r.Inspect(t.Context(), "t")
			if here := in.Ring != nil; err != nil || here != (count > 0) {
				t.Fatalf("%s: the log is here: %v, %v", when, here, err)
			}
		}
		first, second := r.Hold("t"), r.Hold("t")
		r.Pin("t")
		r.Pin("t")
		want("two holds, and pins that do not nest", 3)

		r.Unpin("t")
		r.Unpin("t")
		want("unpinned", 2)

		first.Release()
		first.Release()
		(*Hold)(nil).Release()
		want("one hold released twice", 1)

		second.Release()
		want("all released", 0)
	})
}

// A view holds its cursor log and inspects it at once, often while the loop is still in an earlier step.
func TestHoldPrecedesALaterInspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New("relay", nil)
		n.Alone, n.Log = true, slog.New(slog.DiscardHandler)
		go func() { _ = n.Run(t.Context()) }()
		<-n.Joined()
		time.Sleep(time.Second)

		const log = agree.CursorLog + "t"
		stepGoesOn := make(chan struct{})
		n.post(func() { <-stepGoesOn })
		synctest.Wait()
		defer n.Hold(log).Release()
		go func() {
			synctest.Wait() // for Inspect's question
			close(stepGoesOn)
		}()
		if in, err := n.Inspect(t.Context(), log); err != nil || in.Ring == nil {
			t.Errorf("the log is open: %v, %v; want it open", in.Ring != nil, err)
		}
	})
}
