package cluster

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/cluster/agree"
)

func TestChanges(t *testing.T) {
	var log logRecorder
	now := time.Unix(1e9, 0)
	c := changes{log: log.logger()}
	var counts agree.Counts
	asked := 0
	pass := func(d time.Duration) { // as the loop does: it sleeps until something is due
		for end := now.Add(d); ; {
			due := c.due()
			if due.IsZero() || due.After(end) {
				now = end
				return
			}
			now = due
			c.logDue(now, func() agree.Counts { asked++; return counts })
		}
	}
	told := 0
	want := func(what string, lines ...string) {
		t.Helper()
		all := log.lines("")
		if d := cmp.Diff(append([]string{}, lines...), append([]string{}, all[told:]...)); d != "" {
			t.Errorf("%s: %s", what, d)
		}
		told = len(all)
	}
	note := func(name, peer string) { c.add(now, agree.Notice{Topic: "t", Name: name, Detail: peer}) }

	note("takeover", "") // a new topic
	note("standby", "b")
	note("fork", "")
	if pass(time.Minute); c.latest != nil {
		t.Errorf("latest is %+v", c.latest)
	}
	want("nothing that changes hands")

	for range 96 {
		note("takeover", "c")
		pass(5 * time.Millisecond)
	}
	note("move", "b")
	want("not yet")
	pass(gatherQuiet)
	want("a death", `level=INFO msg="topics moved here" topics=1 from=b`, `level=INFO msg="took over topics" topics=96 from=c`)
	if d := cmp.Diff(&ChangeStatus{Time: now.Add(-gatherQuiet), Reason: "move", Peer: "b", Topics: 1}, c.latest); d != "" {
		t.Error(d)
	}

	for range 25 { // a drain of twelve seconds is told as it goes on
		note("moved", "c")
		pass(gatherQuiet / 2)
	}
	pass(gatherQuiet)
	want("a long drain", `level=INFO msg="topics moved" topics=20 to=c`, `level=INFO msg="topics moved" topics=5 to=c`)

	counts = agree.Counts{Owned: 7, Alone: 7}
	for range 7 {
		note("alone", "")
	}
	pass(time.Minute)
	note("alone", "")
	c.viewChanged(now)
	pass(time.Minute)
	want("alone", `level=WARN msg="topics have no standby: no other relay may own them" topics=7`)
	counts.Alone = 0
	pass(time.Minute)
	want("nobody has looked")
	c.viewChanged(now)
	pass(time.Minute)
	want("not alone", `level=INFO msg="another relay may own topics again: they get a standby" topics=7`)
	if asked != 3 {
		t.Errorf("topics were counted %d times", asked)
	}
	note("alone", "") // for a moment
	pass(time.Minute)
	want("alone for a moment")

	counts.Lost, counts.Unsafe = 2, 3
	c.viewChanged(now)
	pass(settleTime / 2)
	counts.Lost, counts.Unsafe = 0, 0
	pass(time.Minute)
	want("an ordinary takeover")
	counts.Lost, counts.Unsafe = 2, 3
	c.viewChanged(now)
	pass(time.Minute)
	want("nobody takes over", `level=WARN msg="topics lack an owner or a standby" without_owner=2 without_standby=3`)
	counts.Lost, counts.Unsafe = 0, 0
	pass(time.Minute)
	want("somebody has", `level=INFO msg="all topics have an owner and a standby again"`)

	counts.Lost, counts.Backlog = 2, 1
	c.viewChanged(now)
	pass(backlogTime)
	want("topics take turns")
	pass(time.Minute)
	want("that takes long", `level=WARN msg="topics lack an owner or a standby" without_owner=2 without_standby=0`)
}
