package agree

// A Priority says how a link that cannot send everything at once may treat a message. Except as
// stated here, the messages about one topic must keep their order.
type Priority uint8

const (
	// PriorityProtocol is for requests and answers, whose timeouts allow for a link's round trip.
	PriorityProtocol Priority = iota
	// PriorityReport overtakes all queues, and replaces an earlier report that was not sent yet.
	PriorityReport
	// PriorityCopy is for a follower's state, and a new standby's log. Topics take turns.
	PriorityCopy
	// PriorityEvents is for a follower's events. Topics take turns. See also Relay.Skip.
	PriorityEvents
	// PriorityBackfill is for older events. The topic's other messages overtake them, and a Begin
	// or a Reset makes them void.
	PriorityBackfill
)

// PriorityOf returns a message's priority.
func PriorityOf(m Message) Priority {
	switch m := m.(type) {
	case Append:
		if m.First {
			return PriorityCopy
		}
	case Entries:
		return PriorityEvents
	case Begin, StatePart, wholeState:
		return PriorityCopy
	case olderEvents:
		return PriorityBackfill
	case lagReport:
		return PriorityReport
	}
	return PriorityProtocol
}
