package congestion

import (
	"testing"
	"time"
)

func TestIsStuck(t *testing.T) {
	inFlight, full := Socket{Written: 200, Acked: 100}, Socket{Written: 200, Acked: 100, IsFull: true}
	for name, c := range map[string]struct {
		before, now Socket
		want        bool
	}{
		"idle":                   {Socket{Written: 9, Acked: 9}, Socket{Written: 9, Acked: 9}, false},
		"always some in flight":  {inFlight, Socket{Written: 900, Acked: 800}, false},
		"a burst has passed":     {full, Socket{Written: 900, Acked: 900}, false},
		"a burst has begun":      {inFlight, Socket{Written: 900, Acked: 200, IsFull: true}, false},
		"a client does not read": {full, Socket{Written: 200, Acked: 100, IsFull: true, ReceiverLimited: 2 * time.Second}, false},
		"old bytes wait":         {inFlight, Socket{Written: 900, Acked: 199}, true},
		"fast, but too slow":     {full, Socket{Written: 9e6, Acked: 8e6, IsFull: true}, true},
	} {
		if got := IsStuck(c.before, c.now); got != c.want {
			t.Errorf("%s: stuck is %v, want %v", name, got, c.want)
		}
	}
}

func TestHasVanished(t *testing.T) {
	for socket, want := range map[Socket]bool{
		{SinceAck: time.Minute}:                                    false, // a quiet topic
		{BackingOff: 3 * time.Second, SinceAck: time.Minute}:       false, // its burst fills the network
		{BackingOff: time.Minute, SinceAck: 9 * time.Second}:       false, // a full network
		{BackingOff: 10 * time.Second, SinceAck: 10 * time.Second}: true,
	} {
		if got := socket.HasVanished(); got != want {
			t.Errorf("%+v: got %v, want %v", socket, got, want)
		}
	}
}

func TestMonitor(t *testing.T) {
	var m Monitor
	for _, step := range []struct {
		name                       string
		rounds, connections, stuck int
		want                       Status
	}{
		{"no viewers", rounds, 0, 0, Status{}},
		{"a handful", rounds, 8, 8, Status{1, false}},
		{"slow phones", rounds, 500, 50, Status{0.1, false}},
		{"a hiccup", 1, 500, 500, Status{0.25, false}},
		{"a full network", rounds, 500, 250, Status{0.5, true}},
		{"a little better", rounds, 500, 125, Status{0.25, true}},
		{"only the phones again", rounds, 500, 50, Status{0.1, false}},
		{"a small audience", rounds, 20, 20, Status{1, true}},
		{"all have left", rounds, 0, 0, Status{}},
	} {
		for range step.rounds {
			m.Add(step.connections, step.stuck)
			m.EndRound()
		}
		if got := m.Status(); got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.name, got, step.want)
		}
	}
}
