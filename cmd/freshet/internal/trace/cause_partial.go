package trace

import (
	"fmt"
	"strings"
)

// withPartial adds what keeps a topic partial, since that mark can stay while its source works.
// It replaces the code None of a whole topic. The code of a key is about that key's value.
func (c Cause) withPartial(s *Step) Cause {
	partial, ok := s.partialCause()
	if !ok {
		return c
	}
	for _, f := range s.Feeds {
		if f.SnapshotError != "" && !strings.Contains(c.Text, f.SnapshotError) {
			partial = partial.and("The feed %s has not got the whole state from its snapshot_url: %s", f.Name, f.SnapshotError)
		}
	}
	if c.Code == None && s.Key == "" {
		return partial
	}
	if evidence, ok := strings.CutPrefix(c.Text, noFaultFound); ok {
		c.Text = "This key is current" + evidence
	}
	return c.and("%s", partial.Text)
}

func (s *Step) partialCause() (_ Cause, ok bool) {
	switch {
	case s.has(MarkEnded): // nothing can clear the mark any more
		return Cause{}, false
	case s.has(MarkLostKeys):
		return s.lostKeysCause(), true
	case s.has(MarkPartial):
		return s.outdatedCause(), true
	case len(s.lostKeysAt) > 0:
		return causef(Evicted, "The topic %s is partial at %s, where it has lost keys that %s has. "+
			"Raise the topic's keys and bytes, or limits.memory, there. If the mark stays, a snapshot clears it.",
			s.Topic, strings.Join(s.lostKeysAt, ", "), s.Relay), true
	}
	return Cause{}, false
}

func (s *Step) lostKeysCause() Cause {
	c := causef(Evicted, "The topic %s is partial, because its state may lack keys.", s.Topic)
	switch {
	case s.IsMirror:
		return c.and("If it is not partial at the cluster, check the mirror's limits.")
	case s.View != nil:
		return c.and("That clears when the view %s has all its keys again. Check this topic's limits, and trace the view's sources.", s.View.Name)
	}
	return c.and("A snapshot clears that, from a feed or from a publisher (snapshot=true), if it fits the topic's limits. A higher limit alone does not.")
}

func (s *Step) outdatedCause() Cause {
	example := ""
	if s.OutdatedKey != "" { // an older relay names none
		example = fmt.Sprintf(", such as that of %q", s.OutdatedKey)
	}
	c := causef(Gap, "The topic %s is partial, because it has values from before a gap%s. "+
		"That clears when each such key is sent again or removed.", s.Topic, example)
	if s.View != nil {
		return c.and("Trace such a key to find its source.")
	}
	return c.and("A snapshot does that for all keys: a feed's snapshot or snapshot_url, or a publisher's snapshot=true.")
}
