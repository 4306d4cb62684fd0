package h3

import (
	"testing"
	"testing/synctest"
	"time"
)

// What comes within the hold is sent together, at its end; what comes after a silence is not held.
func TestHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nw := newNetwork()
		p := serve(t, nw.endpoint(t, 1), nil)
		p.topic = newTopic(p.Server, 100*time.Millisecond)
		s := p.dial(nw.endpoint(t, 2), nil).Subscribe()
		synctest.Wait()
		time.Sleep(time.Second)
		began := time.Now()
		p.topic.Send("1")
		s.WantEvent("1")
		if took := time.Since(began); took > 10*time.Millisecond {
			t.Errorf("the first was held for %v", took)
		}
		p.topic.Send("2")
		p.topic.Send("3")
		s.WantEvent("2")
		if took := time.Since(began); took < 100*time.Millisecond || took > 150*time.Millisecond {
			t.Errorf("the second came after %v, want 100 ms", took)
		}
		s.WantEvent("3")
		p.stop()
		p.topic.End()
		p.Stop()
	})
}
