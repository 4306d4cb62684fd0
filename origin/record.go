package origin

import "freshet/origin/sse"

// A recordingSink is a Sink that keeps recent messages, so that an operator can see what became of them.
type recordingSink interface {
	// Record is called after a message has taken effect. topic is the pull's only one, or "". Each output
	// with an Err has its dropReason as Text. The arguments are valid during the call.
	Record(topic string, message *sse.Event, outputs []Output)
	// Forget is called when Login.Redact is about to lose secrets that earlier messages may quote.
	Forget()
}

// setUpRecorder is part of setUp.
func (s *Source) setUpRecorder() {
	s.recorder, _ = s.Sink.(recordingSink)
	if l := s.Login; l != nil && s.recorder != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.forgetting = s.recorder.Forget
	}
}

// record passes on a message that was interpreted, or of which something was dropped. Any other is in
// its topic as it came.
func (p *pull) record(m *sse.Event, outputs []Output) {
	s := p.source
	if s.recorder == nil {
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
		s.recorder.Record(p.topic, m, outputs)
	}
}
