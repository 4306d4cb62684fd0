package origin

import (
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/internal/repeats"
)

// Every kind of origin takes the same path. Calls go to the right, and only results come back:
//
//	pull --> readLoop --> receiver --> translator --outputs--> applier --> merger --> committer --> gapWriter --> Sink
//
// A queue takes what arrives during a commit, so that one batch has it all (internal/queue). Rules about time go by
// when a message arrived. What is no event is counted and explained in one place (scope_drop.go). State machines
// without I/O decide whether the feed is up and when it reconnects (internal/health), where it resumes and whether
// events were lost (internal/continuity), and what a KeyPlan subscribes to (internal/reconciler).

// inbound has the parts from a connection to outputs. Each knows only later ones, and those of outbound.
type inbound struct {
	loop       readLoop   // read*.go: from the queue to batches
	receiver   receiver   // receive.go: the steps of one message
	resumer    resumer    // resume.go: the losses that ids and reconnects show
	translator translator // translate*.go: Fail, Skip, and the Mapper or Transform
	waiter     waiter     // wait.go: what is due while the origin is silent
	planner    keyPlanner // key_plan*.go: subscriptions
}

// outbound has the parts from outputs to the Sink. Each knows only later ones.
type outbound struct {
	applier   applier      // apply*.go: items, snapshots and control events
	differ    differ       // diff*.go: a response against the state
	remover   remover      // remove.go: the keys that a snapshot lacks
	merger    merger       // merge*.go: patches
	commits   committer    // commit*.go: the batch
	dedup     deduplicator // dedup.go: repeats
	repairer  repairer     // repair*.go: requests for the SnapshotURL
	ownership ownership    // ownership.go: the keys of shared topics
	gaps      gapWriter    // gap*.go: which topics get a gap, and when
	position  position     // position.go: where to resume
	store     stateReader  // store.go: the topics' state
}

func (p *pull) wireInbound() {
	s, in, out := p.source, &p.in, &p.out
	in.loop = readLoop{
		source: s, scope: &p.scope, conn: &p.conn, caller: p.caller, keys: p.keys, repair: p.repair, bases: &p.bases,
		position: &out.position, gaps: &out.gaps, repairer: &out.repairer, dedup: &out.dedup, commits: &out.commits,
		differ: &out.differ, planner: &in.planner, waiter: &in.waiter, translator: &in.translator, receiver: &in.receiver,
	}
	in.receiver = receiver{
		source: s, scope: &p.scope, conn: &p.conn, caller: p.caller, bases: &p.bases, position: &out.position,
		commits: &out.commits, merger: &out.merger, applier: &out.applier, planner: &in.planner, translator: &in.translator,
		resumer: &in.resumer,
	}
	in.resumer = resumer{
		source: s, scope: &p.scope, conn: &p.conn, caller: p.caller, keys: p.keys, repair: p.repair, bases: &p.bases,
		position: &out.position, gaps: &out.gaps, ownership: &out.ownership, dedup: &out.dedup, commits: &out.commits,
		applier: &out.applier,
	}
	in.translator = translator{
		source: s, scope: &p.scope, conn: &p.conn, caller: p.caller, keys: p.keys, bases: &p.bases, position: &out.position,
		dedup: &out.dedup, commits: &out.commits, merger: &out.merger, waiter: &in.waiter,
	}
	in.waiter = waiter{caller: p.caller, keys: p.keys, position: &out.position, gaps: &out.gaps, planner: &in.planner}
	in.planner = keyPlanner{
		source: s, scope: &p.scope, conn: &p.conn, caller: p.caller, keys: p.keys, store: &out.store,
		bases: &p.bases, position: &out.position, commits: &out.commits, differ: &out.differ,
	}
}

func (p *pull) wireOutbound(from *continuity.Machine) {
	s, out := p.source, &p.out
	out.applier = applier{
		source: s, scope: &p.scope, conn: &p.conn, caller: p.caller, repair: p.repair, bases: &p.bases, store: &out.store,
		position: &out.position, gaps: &out.gaps, ownership: &out.ownership, repairer: &out.repairer, commits: &out.commits,
		merger: &out.merger, remover: &out.remover, differ: &out.differ,
	}
	out.differ = differ{
		source: s, scope: &p.scope, conn: &p.conn, keys: p.keys, repair: p.repair, bases: &p.bases, store: &out.store,
		position: &out.position, gaps: &out.gaps, ownership: &out.ownership, repairer: &out.repairer, commits: &out.commits,
		merger: &out.merger, polls: polls{restated: map[string]time.Time{}},
	}
	out.remover = remover{
		source: s, scope: &p.scope, conn: &p.conn, store: &out.store, position: &out.position, gaps: &out.gaps,
		ownership: &out.ownership, dedup: &out.dedup, commits: &out.commits, owed: Removals{},
	}
	out.merger = merger{
		source: s, scope: &p.scope, conn: &p.conn, bases: &p.bases, store: &out.store, repairer: &out.repairer,
		dedup: &out.dedup, commits: &out.commits,
	}
	out.commits = committer{
		source: s, scope: &p.scope, conn: &p.conn, keys: p.keys, repair: p.repair, bases: &p.bases, store: &out.store,
		position: &out.position, gaps: &out.gaps, ownership: &out.ownership, repairer: &out.repairer, dedup: &out.dedup,
	}
	out.dedup = deduplicator{
		source: s, scope: &p.scope, conn: &p.conn, bases: &p.bases, store: &out.store, position: &out.position,
		repeats: repeats.New(),
	}
	out.repairer = repairer{
		source: s, scope: &p.scope, conn: &p.conn, caller: p.caller, repair: p.repair, store: &out.store,
		position: &out.position, gaps: &out.gaps, ownership: &out.ownership,
	}
	out.ownership = ownership{source: s, position: &out.position, gaps: &out.gaps}
	out.gaps = gapWriter{
		source: s, scope: &p.scope, conn: &p.conn, keys: p.keys, repair: p.repair, position: &out.position,
		losses: newLosses(),
	}
	out.position = position{source: s, scope: &p.scope, repair: p.repair, continuity: from}
	out.store = stateReader{source: s, scope: &p.scope}
}
