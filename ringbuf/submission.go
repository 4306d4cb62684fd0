package ringbuf

// A Submission is one event of a batch on its way into a log, and afterwards its outcome.
type Submission struct {
	Log    string
	Key    string // a retry has the same; "" = none
	Number uint64 // counts the events under Key, from 1; 0 = it is the only one
	Entry  Entry  // with Last and no Body, the log ends without an event

	ID    string // under which subscribers get the event
	Fresh bool   // it had not been committed before
	Err   error  // why it was not committed

	// Outdated says that it was dropped for Rule.Version, which counts as its commit. ID is then the
	// position of the log's newest event.
	Outdated bool
}
