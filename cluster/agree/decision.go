package agree

import "freshet/ringbuf"

// Decision is something for this process to do.
type Decision interface{ decision() }

type (
	// Show says that entries have become visible. They follow what was shown of the log before.
	Show struct {
		Topic   string
		Log     *ringbuf.Ring
		Entries []Entry
		Standby string // at the owner: the relay that holds them too; empty: no other may
		Hop     int    // links that the entries have crossed from the owner to here
		// Retained says that the entries were committed before the log was complete here, so their age is no latency.
		Retained bool
	}
	// Trimmed says that events of a topic were evicted, because this process asked for it or the topic was erased.
	Trimmed struct{ Topic string }
	// Replace says that another log is shown from now on. Each subscriber goes on where Route says for its Place. Route may be called by
	// any goroutine, for as long as somebody needs it.
	Replace struct {
		Topic   string
		Log     *ringbuf.Ring
		Base    Position // before the first entry
		Entries []Entry
		Route   func(Place) Route
	}
	// Merged says that events of a lost branch have a place in the log that is shown, or soon will be, or that they never will. A
	// subscriber whose Place has a Lost part may have seen them, and goes on where Route says.
	Merged struct {
		Topic string
		Route func(Place) Route
	}
	// Opened says that the topic's log is complete here: from now on Resume is answered. If nothing was shown yet, subscribers begin at
	// the log's head.
	Opened struct {
		Topic string
		Log   *ringbuf.Ring
	}
	// Over says that the topic has ended, so nothing is published any more. Events of a lost branch may still be shown, unless the topic
	// was erased.
	Over struct {
		Topic  string
		Erased bool
	}
	// Answer is the result of Publish. If that has ended a topic which is shown here, it waits for Over,
	// or for the deadline of the publish.
	Answer struct {
		Ticket uint64
		Result Result
	}
	// Resumed is the result of Resume. Route is about the log that is shown now.
	Resumed struct {
		Ticket uint64
		Route  Route
	}
	// Ownership says that this relay has begun or ceased to own a topic. Whoever owns a feed's topic pulls the feed.
	Ownership struct {
		Topic string
		Owner bool
		Epoch uint64 // without Owner: 0, or the later epoch under which this relay owns the topic again at once
	}
	// Forget says that this relay has dropped the topic.
	Forget struct{ Topic string }
	// Notice reports a change of ownership, a new standby, a fork, a delayed takeover, an old disk's mark or a
	// rejected copy, for metrics and logs.
	Notice struct {
		Topic  string
		Name   string
		Detail string
	}
)

func (Show) decision()      {}
func (Trimmed) decision()   {}
func (Replace) decision()   {}
func (Merged) decision()    {}
func (Opened) decision()    {}
func (Over) decision()      {}
func (Answer) decision()    {}
func (Resumed) decision()   {}
func (Ownership) decision() {}
func (Forget) decision()    {}
func (Notice) decision()    {}
