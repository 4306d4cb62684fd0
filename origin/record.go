package origin

import "freshet/origin/sse"

// record passes on a message that was interpreted, or of which something was dropped. Any other is in
// its topic as it came.
func (p *pull) record(m *sse.Event, outputs []Output) {
	s := p.source
	if s.optional.recorder == nil {
		return
	}
	hasDrop := false
	for i := range outputs {
		if o := &outputs[i]; o.Err != nil {
			o.Text, hasDrop = string(reasonOf(o.Err)), true
		}
	}
	isInterpreted := s.maps() || s.Updates != "" || s.can.Poll > 0 || s.KeyPlan != nil
	if hasDrop || isInterpreted && !m.Control() {
		s.optional.recorder.Record(p.scope.topic, m, outputs)
	}
}
