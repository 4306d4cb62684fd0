package origin

import "freshet/origin/internal/continuity"

// outbound has the parts from outputs to the Sink. Each knows only later ones.
type outbound struct {
	gaps     gapWriter
	position position
	store    stateReader
}

func (p *pull) wireOutbound(from *continuity.Machine) {
	s, out := p.source, &p.out
	out.gaps = gapWriter{
		source: s, scope: &p.scope, conn: &p.conn, keys: p.keys, repair: p.repair, position: &out.position,
		losses: newLosses(),
	}
	out.position = position{source: s, scope: &p.scope, repair: p.repair, continuity: from}
	out.store = stateReader{source: s, scope: &p.scope}
}
