package netloop

import (
	"testing"
	"time"
)

func TestAMirrorsTurnFollowsItsPathAtOnce(t *testing.T) {
	m := newMirrorRig(t, 1)
	for _, x := range []struct{ rate, turn int }{{160_000, 10_000}, {16_000, leastTurn}, {160_000, 10_000}, {1 << 30, turnBytes}} {
		m.path.rate = x.rate
		m.topics[0].send("a quote")
		m.carry(time.Second)
		if m.mirror.turn != x.turn {
			t.Errorf("at %d bytes a second, a turn has %d bytes, want %d", x.rate, m.mirror.turn, x.turn)
		}
	}
}
