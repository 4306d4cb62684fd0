package origin

import "freshet/origin/internal/continuity"

// outbound has the parts from outputs to the Sink. Each knows only later ones.
type outbound struct {
	commits   committer
	dedup     deduplicator
	repairer  repairer
	ownership ownership
	gaps      gapWriter
	position  position
	store     stateReader
}

func (p *pull) wireOutbound(from *continuity.Machine) {
	s, out := p.source, &p.out
	out.commits = committer{
		source: s, scope: &p.scope, conn: &p.conn, keys: p.keys, repair: p.repair, bases: &p.bases, store: &out.store,
		position: &out.position, gaps: &out.gaps, ownership: &out.ownership, repairer: &out.repairer, dedup: &out.dedup,
	}
	out.dedup = deduplicator{
		source: s, scope: &p.scope, conn: &p.conn, bases: &p.bases, store: &out.store, position: &out.position,
		repeats: newRepeats(),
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
