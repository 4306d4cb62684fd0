package origin

import (
	"math"
	"slices"
)

// explainTruncatedPoll warns once if a poll takes some of a list's pages for the whole state. That may
// be meant, as for a top ten, so the poll takes effect.
func (p *pull) explainTruncatedPoll(outputs []Output) {
	if !p.conn.message.isTruncated || !slices.ContainsFunc(outputs, p.source.replacesState) {
		return
	}
	if p.source.mayExplain("poll truncated", "", math.MaxInt64) {
		p.scope.log.Warn("poll had further pages, whose items count as vanished", "error", errTruncated)
	}
}

// replacesState reports whether a poll with this output removes what it does not list.
func (s *Source) replacesState(o Output) bool {
	if o.Kind != OutputItem {
		return o.Kind == OutputSnapshot
	}
	isValue := o.Event.Key != "" || !s.maps()
	return isValue && s.Updates == ""
}
