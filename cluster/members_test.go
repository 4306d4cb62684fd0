package cluster

import (
	"testing"

	"freshet/cluster/agree"
)

func TestDroppedUpdateIsRepeated(t *testing.T) {
	m := &Members{Name: "r1", state: agree.Joining, alive: map[string]Member{"r1": {Member: agree.Member{State: agree.Starting}}}}
	updates := 0
	must(t, m.untilGossiped(func() error {
		if updates++; updates > 1 {
			m.alive["r1"] = Member{Member: agree.Member{State: agree.Joining}}
		}
		return nil
	}))
	if updates != 2 {
		t.Errorf("%d updates, want the dropped one and one more", updates)
	}
}
